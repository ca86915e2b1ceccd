"""Compares one part's measurements with the targets, and formats them."""

from dataclasses import asdict, dataclass

from memory import Peak

RATIO_MAX = 12


@dataclass(frozen=True)
class Result:
    part: str
    sizes: tuple[int, int]
    unit: str
    seconds: dict[str, list[float]]
    memory: dict[str, Peak]
    elapsed_s: float
    error: str | None

    def ratios(self) -> dict[str, float]:
        return {name: times[1] / times[0] for name, times in self.seconds.items() if len(times) == 2}

    def failures(self) -> list[str]:
        found = [self.error] if self.error else []
        for name, ratio in self.ratios().items():
            if ratio > RATIO_MAX:
                found.append(f"{name} took {ratio:.1f} times as long; the limit is {RATIO_MAX}")
        for role, peak in self.memory.items():
            if peak.limit_mib is not None and peak.resident_mib > peak.limit_mib:
                found.append(f"{role} used {peak.resident_mib:.1f} MiB; the limit is {peak.limit_mib}")
        return found

    def record(self) -> dict[str, object]:
        return asdict(self) | {"ratios": self.ratios(), "failures": self.failures()}

    def text(self) -> str:
        lines, ratios = [row("time, s", "base", "large", "ratio")], self.ratios()
        for name, times in self.seconds.items():
            lines.append(row(name, *(f"{it:.2f}" for it in times), f"{ratios[name]:.1f}" if name in ratios else "-"))
        lines += ["", row("peak memory, MiB", "VmHWM", "RssAnon", "limit")]
        for role, peak in sorted(self.memory.items()):
            lines.append(row(role, f"{peak.resident_mib:.0f}", f"{peak.anonymous_mib:.0f}", str(peak.limit_mib or "-")))
        lines += ["", f"  {self.elapsed_s:.0f} s with set-up and checks"]
        return "\n".join(lines + [f"  FAILED: {failure}" for failure in self.failures()])


def row(label: str, *cells: str) -> str:
    return f"  {label:<22}" + "".join(f"{cell:>10}" for cell in cells)
