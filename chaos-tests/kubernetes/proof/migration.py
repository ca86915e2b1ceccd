"""The reference site's order: the platform is installed and serves a model before the old database is adopted.

After each switch a new version is pushed and deployed, which needs the registry's database and account in the tier.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from . import adopt, platform, site
from .cluster import NODES, prepare, rolled_out
from .inference import Registry, load, served_factor, tritons

diagnose = platform.diagnose


@contextmanager
def inference_continues() -> Iterator[None]:
    """No inference fails meanwhile, and the registry then rolls out a version and still has all earlier ones."""
    factor = served_factor()
    with load(tritons(), [factor, factor + 1]):
        yield
        Registry().roll_out(factor + 1)
    Registry().verify()


def the_platform_installs_beside_the_old_database_and_serves_a_model() -> None:
    platform.configure(ingress=False)
    prepare("mariadb", "python", "redis", "seaweedfs", "triton", nodes=["--triton", "n1,n2", "cp", *NODES])
    site.populate()
    platform.free_gpu(0)
    platform.attach_backup_volume()
    adopt.start_old_database("UTC")
    platform.install()
    Registry().roll_out(2)
    platform.recovered(2)
    rolled_out("statefulset/db", "database")


def the_old_database_is_adopted_while_inference_continues() -> None:
    adopt.start_writers()
    with inference_continues():
        adopt.switch(adopt.follow("--from", "db-0.db.database:3306"), "--cutover", "--old-failover-off")
        adopt.has_every_write("tier")


def the_adoption_is_reverted_while_inference_continues() -> None:
    with inference_continues():
        adopt.switch(adopt.follow("--follow-back"), "--revert")
        adopt.has_every_write("source")


def the_old_database_is_adopted_again_while_inference_continues() -> None:
    with inference_continues():
        adopt.switch(adopt.follow(), "--cutover", "--old-failover-off")
        adopt.has_every_write("tier")
    platform.recovered(served_factor())


SCENARIOS = [
    the_platform_installs_beside_the_old_database_and_serves_a_model,
    the_old_database_is_adopted_while_inference_continues,
    the_adoption_is_reverted_while_inference_continues,
    the_old_database_is_adopted_again_while_inference_continues,
]
# Each depends on the one before.
REQUIRED = len(SCENARIOS)
