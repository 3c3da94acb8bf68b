"""The script that restarts the pods on Kubernetes, against a stand-in for kubectl."""

import os
import subprocess
from pathlib import Path

SCRIPT = Path(__file__).parents[3] / "deploy" / "kubernetes" / "restart-pods.sh"

# After a deletion, successive polls find the pod missing, then not ready, then ready.
KUBECTL = """#!/bin/sh
state=$(cat state)
case "$*" in
    *statefulsets*) echo 1 1 1 ;;
    *"=autoadmin --output name") echo pod/a ;;
    *"=storagenode --output name") echo pod/b ;;
    *"=router --output name") echo pod/c ;;
    *" delete "*) echo "$4 while $state" >>deleted; echo missing >state ;;
    *) printf 'True\\nTrue\\n'
       case $state in
           missing) echo starting >state ;;
           starting) echo False; echo ready >state ;;
           ready) echo True ;;
       esac ;;
esac
"""


def restart(folder, timeout):
    for name, text in (("kubectl", KUBECTL), ("sleep", "#!/bin/sh\n")):
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    (folder / "state").write_text("ready")
    environment = {"PATH": f"{folder}:{os.defpath}", "TIMEOUT_SECONDS": str(timeout)}
    code = subprocess.run([SCRIPT], cwd=folder, env=environment).returncode
    return code, (folder / "deleted").read_text().splitlines()


def test_a_pod_is_deleted_only_while_all_are_ready(tmp_path):
    assert restart(tmp_path, 60) == (0, ["pod/a while ready", "pod/b while ready", "pod/c while ready"])


def test_a_pod_that_does_not_return_stops_the_restart(tmp_path):
    assert restart(tmp_path, 0) == (1, ["pod/a while ready"])
