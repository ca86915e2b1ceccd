// Times, sizes and names for people.

export const ENGINES = { mariadb: "MariaDB", redis: "Redis", seaweedfs: "SeaweedFS" };
export const title = (engine, name) => engine === "backup" ? "Backups" : `${ENGINES[engine]} ${name}`;

export function time(millis) {
  const moment = new Date(millis), clock = moment.toLocaleTimeString();
  return moment.toDateString() === new Date().toDateString() ? clock : moment.toLocaleDateString() + " " + clock;
}

export function span(millis) {
  if (millis === null || millis === undefined) return "–";
  if (millis < 1000) return millis + " ms";
  if (millis < 10000) return (millis / 1000).toFixed(1) + " s";
  const seconds = Math.round(millis / 1000);
  if (seconds < 120) return seconds + " s";
  if (seconds < 7200) return Math.round(seconds / 60) + " min";
  return seconds < 172800 ? Math.round(seconds / 3600) + " h" : Math.round(seconds / 86400) + " days";
}

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
export const count = number => compact.format(number);

export function bytes(size) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(size, 1)) / 10));
  return `${Number((size / 1024 ** power).toFixed(1))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export const capitalize = text => text.charAt(0).toUpperCase() + text.slice(1);
