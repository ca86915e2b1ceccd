"""Real applications, each under its own account and configured by its recipe in the manual.

`run NAME` works in a loop until the file `stop-writing` appears, and then reads back all that was acknowledged. Like
the real programs' users, it repeats a unit of work that fails.
"""

import itertools
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from engines import variables

MANUAL = Path(os.environ["MANUAL"]).read_text()
PROGRAMS = Path(sys.executable).parent


def recipe(heading, language="python"):
    return re.search(rf"^### {heading}\n.*?```{language}\n(.*?)```", MANUAL, re.DOTALL | re.MULTILINE)[1]


def imported(heading, more=""):
    """The recipe and `more` as a module in the working directory, where a worker process finds it too."""
    name = re.sub(r"\W", "_", heading.lower()) + "_recipe"
    Path(f"{name}.py").write_text(recipe(heading) + more)
    sys.path.insert(0, ".")
    return __import__(name)


def worker(*command):
    """Restarts it when it exits, as systemd or Kubernetes would."""
    loop = 'until [ -e stop-workers ]; do "$@"; sleep 1; done'
    subprocess.Popen(["sh", "-c", loop, "sh", PROGRAMS / command[0], *command[1:]], stdout=sys.stderr)


def mlflow():
    tracking = imported("MLflow").mlflow

    def work(key):
        with tracking.start_run() as run:
            tracking.log_param("key", key)
            tracking.log_text(key, "key.txt")
        return run.info.run_id

    def check(key, run):
        stored = tracking.get_run(run)
        assert stored.info.artifact_uri.startswith("s3://")
        return stored.data.params["key"] == key == tracking.artifacts.load_text(f"{stored.info.artifact_uri}/key.txt")

    return work, check


def optuna():
    study = imported("Optuna").study

    def work(key):
        trial = study.ask()
        trial.set_user_attr("key", key)
        return study.tell(trial, trial.suggest_float("x", 0, 1)).number

    return work, lambda key, number: study.get_trials(deepcopy=False)[number].user_attrs["key"] == key


def celery():
    tasks = imported("Celery", "\n@app.task\ndef echo(key):\n    return key\n")
    worker("celery", "-A", "celery_recipe", "worker", "--pool=solo")

    def work(key):
        return tasks.echo.delay(key).get(timeout=15)

    return work, lambda key, result: key == result


def dramatiq():
    actor = "\n@dramatiq.actor\ndef touch(key):\n    open(f'done-{key}', 'w').close()\n"
    tasks = imported("Dramatiq", actor)
    worker("dramatiq", "dramatiq_recipe", "--processes=1", "--threads=1", "--path=.")

    def work(key):
        tasks.touch.send(key)
        end = time.time() + 15
        while not Path(f"done-{key}").exists():
            assert time.time() < end, "the task has not run"
            time.sleep(0.1)

    return work, lambda key, _: Path(f"done-{key}").exists()


def django():
    from django.conf import settings

    settings.configure(CACHES=imported("Django's cache").CACHES)
    from django.core.cache import cache

    def work(key):
        cache.set_many({key: key, f"{key}-stale": 1}, timeout=None)
        cache.delete_many([f"{key}-stale", "absent"])
        # Redis replicates asynchronously, so only a write that a replica has confirmed counts.
        return cache.client.get_client().wait(1, 500)

    return work, lambda key, copies: not copies or cache.get_many([key, f"{key}-stale"]) == {key: key}


def sync():
    def aws(script):
        subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.DEVNULL)

    def work(key):
        Path("site", key).write_text(key * 400)
        aws(recipe("aws s3 sync", "text"))

    def check(key, _):
        if not Path("copy").exists():
            aws("aws s3 sync s3://sync/site copy")
        return Path("copy", key).read_text() == key * 400

    Path("site").mkdir()
    return work, check


def run(name):
    os.environ.update(variables(name), PATH=f"{PROGRAMS}:{os.environ['PATH']}", HOME=os.getcwd())
    os.environ.update(DO_NOT_TRACK="true", MLFLOW_DISABLE_TELEMETRY="true", AWS_EC2_METADATA_DISABLED="true")
    (work, check), done, failed = globals()[name](), {}, 0
    for count in itertools.takewhile(lambda _: not Path("stop-writing").exists(), itertools.count()):
        key, begun = f"{name}{count}", time.time()
        try:
            done[key] = work(key)
            Path(f"progress-{name}").write_text(f"{begun:.0f}")
        except Exception as failure:
            print(time.ctime(), type(failure), failure, flush=True)
            failed += 1
        time.sleep(2)
    wrong = [key for key, result in done.items() if not check(key, result)]
    assert done and not wrong, wrong
    print(f"{name}: {len(done)} acknowledged and present, {failed} failed")
