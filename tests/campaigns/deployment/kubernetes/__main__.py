"""Installs and operates the Helm chart on a real Kubernetes with four hosts."""

import sys
import tempfile
import time
from pathlib import Path

from tests.campaigns.deployment.artifacts import IMAGE, argument_parser, find_artifact
from tests.campaigns.deployment.docker import base_archive, private_docker
from tests.campaigns.deployment.kubernetes.cluster import (
    CONTROL_ADDRESS,
    HOSTS,
    Kubernetes,
    private_kubernetes,
)
from tests.campaigns.deployment.kubernetes.release import Release, eventually
from tests.campaigns.deployment.kubernetes.steps import STEPS
from tests.campaigns.deployment.old_artifacts import OLD_IMAGE, old_image
from tests.campaigns.deployment.redis_image.project import EXAMPLE
from tests.campaigns.deployment.redis_image.starts import REDIS_DOCKERFILE, REDIS_IMAGE
from tests.campaigns.deployment.s3 import PORT, SEAWEEDFS
from tests.harness.failures import FAILURES
from tests.harness.packages import (
    fetch_conda_program,
    install_conda,
    install_python,
    unpack_debian,
)

CONDA_PACKAGES = (
    *(f"kubernetes-{part}=1.34" for part in ("client", "node", "server")),
    *("kubernetes-helm=4", "coredns", "etcd"),
)
DEBIAN_PACKAGES = ("containerd", "containernetworking-plugins", "redis-server", "redis-tools")
PAUSE_IMAGE = "localhost/pause:latest"
# No volume is used twice, and the steps make about 38 claims.
VOLUMES_PER_HOST = 20


def fetch_programs(cache: Path) -> Path:
    """Returns a directory with all programs and with pause.tar, the image of a pod's sandbox."""
    programs = cache / "kubernetes"
    if (programs / "pause.tar").exists():
        return programs
    print("Downloading Kubernetes")
    install_conda(programs, *CONDA_PACKAGES)
    unpack_debian(programs, *DEBIAN_PACKAGES)
    with (
        tempfile.TemporaryDirectory(dir=cache) as scratch,
        private_docker(Path(scratch), cache) as docker,
    ):
        command = 'CMD ["/bin/sleep", "infinity"]'
        docker("import", "--change", command, base_archive(cache), PAUSE_IMAGE)
        docker("save", "--output", programs / "pause.tar", PAUSE_IMAGE)
    return programs


def redis_image(cache: Path) -> Path:
    """Returns an archive of REDIS_IMAGE, which is built on first use."""
    archive = cache / "redis.tar"
    if not archive.exists():
        with private_docker(cache / "redis_image", cache) as docker:
            docker.build(REDIS_IMAGE, EXAMPLE, "--file=-", stdin=REDIS_DOCKERFILE)
            docker("save", "--output", archive, REDIS_IMAGE)
    return archive


def start_bucket(kube: Kubernetes, weed: Path) -> None:
    """Serves s3://bucket until Kubernetes stops. Its clients need the Secret and the ConfigMap."""
    keys = ("AWS_ACCESS_KEY_ID=backup", "AWS_SECRET_ACCESS_KEY=secret")
    server = f"server -dir=. -ip={CONTROL_ADDRESS} -volume.max=50 -master.telemetry=false -s3"
    kube.shell(f"mkdir s3; cd s3; {' '.join(keys)} {weed} -logdir=. {server} &>log &")
    shell = f"timeout 20 {weed} shell -master={CONTROL_ADDRESS}:9333"
    create = f"printf 's3.bucket.%s\\n' 'create -name bucket' list | {shell}"
    eventually(lambda: "size:" in kube.shell(create), "the bucket")
    kube.run(
        "kubectl",
        "create",
        "secret",
        "generic",
        "bucket",
        *(f"--from-literal={key}" for key in keys),
    )
    config = f"config=[default]\nendpoint_url = http://{CONTROL_ADDRESS}:{PORT}\n"
    kube.run("kubectl", "create", "configmap", "aws", f"--from-literal={config}")


def main() -> None:
    steps = {step.__name__: step for step in STEPS}
    parser = argument_parser(__doc__)
    parser.add_argument(
        "--steps",
        nargs="+",
        choices=steps,
        default=list(steps),
        metavar="STEP",
        help="steps to run, most of which need earlier ones [default: %(choices)s]",
    )
    options = parser.parse_args()
    image = find_artifact(options.artifacts, "kvcluster-*-image-*.tar")
    remote_image = find_artifact(options.artifacts, "kvcluster-*-remote-*.tar")
    cache = options.directory.resolve()
    programs = fetch_programs(cache)
    weed = fetch_conda_program(cache, SEAWEEDFS, "weed")
    old_archive, redis_archive = old_image(cache), redis_image(cache)
    with (
        tempfile.TemporaryDirectory(dir=cache) as directory,
        private_kubernetes(Path(directory), programs) as kube,
    ):
        kube.load_image(programs / "pause.tar", PAUSE_IMAGE)
        kube.load_image(image, IMAGE)
        kube.load_image(remote_image, f"{IMAGE}-remote")
        kube.load_image(old_archive, OLD_IMAGE)
        kube.load_image(redis_archive, REDIS_IMAGE)
        for host in HOSTS:
            kube.add_volumes(host, VOLUMES_PER_HOST)
        kube.add_shared_claim("celery", install_python(cache / "celery", "celery[redis]>=5.7"))
        start_bucket(kube, weed)
        try:
            for name in options.steps:
                print(time.strftime("%T"), name.replace("_", " "))
                steps[name](Release(kube, "kvcluster"))
        except (*FAILURES, AssertionError):
            logs = "kubectl logs --prefix --ignore-errors -l app.kubernetes.io/name"
            print(kube.shell(f"kubectl get pods -o wide; kubectl events | tail -20; {logs}"))
            raise


if __name__ == "__main__":
    try:
        main()
    except FAILURES as error:
        sys.exit(str(error))
