"""The Helm chart renders valid objects, whose settings and secrets the services accept. tests/kubernetes runs them."""

import base64
import re
import shutil
import time
import tomllib

import kubernetes_validate
import pytest
import yaml

from tests.support.charts import CHART, objects_in, of_kind, pod_templates, run_helm
from tests.support.sources import ROOT
from trizone.cluster.configuration import read_settings
from trizone.cluster.security.credentials_file import read_credentials
from trizone.cluster.security.https import HttpsContext
from trizone.cluster.security.secrets import read_keyring
from trizone.cluster.security.tls import TlsCredentials, TlsFiles
from trizone.cluster.settings import AutoAdminSettings, RouterSettings, StorageNodeSettings

KINDS = {
    "autoadmin": AutoAdminSettings,
    "storagenode": StorageNodeSettings,
    "router": RouterSettings,
    "operator": RouterSettings,
}
EXTENSIONS = {"PodMonitor", "PrometheusRule", "Certificate"}
REQUIRED = {"image": {"repository": "trizone"}, "zones": ["1", "US_East.b", "no"], "settings": {"archive": "none"}}
OWN_SECRETS = {"secrets": {"create": False, "clusterId": "c1"}, "tls": {"source": "existing"}}
EVERYTHING = {
    "secrets": {"drawOffline": True},
    "settings": {"log_level": "debug", "archive_reserve_bytes": 8 << 30, "volume_is_encrypted": True},
    "routers": {"zonalReads": True, "settings": {"log_level": "error", "page_origins": ["https://a", "https://b"]}},
    "storageNodes": {"perZone": 2, "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}]},
    "envFrom": [{"secretRef": {"name": "kms"}}],
    "volumes": [{"name": "extra", "emptyDir": {}}],
    "volumeMounts": [{"name": "extra", "mountPath": "/extra"}],
    "commonLabels": {"team": "storage"},
    "commonAnnotations": {"owner": "storage"},
    "serviceAccount": {"create": True, "annotations": {"role": "writer"}},
    "priorityClassName": "databases",
    "archive": {"existingSecret": "s3"},
    "backups": {"schedule": "0 3 * * *"},
    "monitoring": {"enabled": True, "labels": {"release": "prometheus"}},
}


def helm(values, command=("template", "db")):
    return run_helm(CHART, REQUIRED | values, *command)


def pods_in(objects):
    """Yield the role and the spec of each pod template."""
    for template in pod_templates(objects).values():
        yield template["metadata"]["labels"]["app.kubernetes.io/component"], template["spec"]


def secret_files(pod):
    """Yield the path, the Secret and the key of each file that a pod gets from Secrets."""
    folders = {each["name"]: each["mountPath"] for each in pod["containers"][0]["volumeMounts"]}
    for volume in pod["volumes"]:
        for source in volume.get("projected", {}).get("sources", [volume]):
            if secret := source.get("secret"):
                name = secret.get("name") or secret["secretName"]
                yield from (
                    (f"{folders[volume['name']]}/{item['path']}", name, item["key"]) for item in secret["items"]
                )


def mount(pod, objects, root):
    """Write a pod's secret files below `root`, as the kubelet would."""
    for path, name, key in secret_files(pod):
        secret = of_kind(objects, "Secret")[name]
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o640, exist_ok=False)
        file.write_text(
            base64.b64decode(secret["data"][key]).decode() if "data" in secret else secret["stringData"][key]
        )


def expanded(text, variables):
    """Apply the rule of Kubernetes' API reference for `env`, `args` and `command`: $$ is $, and $(NAME) a variable."""
    return re.sub(
        r"\$\$|\$\(([^)]*)\)", lambda found: "$" if found[0] == "$$" else variables.get(found[1], found[0]), text
    )


def settings_of(role, pod, cluster_id="c1"):
    environment = {"POD_NAME": f"db-{role}-1-0"}
    for each in pod["containers"][0]["env"]:
        environment.setdefault(each["name"], expanded(each.get("value", "from-the-pod"), environment))
    cluster_file = {"TRIZONE_CLUSTER_ID": cluster_id, "TRIZONE_JOIN_TOKEN": "t" * 16}
    return read_settings(KINDS[role], [], cluster_file | environment)


@pytest.mark.slow
def test_each_pod_gets_working_secrets_and_no_others(tmp_path):
    objects = objects_in(helm(EVERYTHING))
    for number, (role, pod) in enumerate(pods_in(objects)):
        root = tmp_path / str(number)
        mount(pod, objects, root)
        settings = settings_of(role, pod, tomllib.loads((root / "cluster/cluster.toml").read_text())["cluster_id"])
        paths = (settings.tls_certificate, settings.tls_key, settings.tls_authorities)
        TlsCredentials(TlsFiles(*(f"{root}{path}" for path in paths)), role, settings.cluster_id, time.time)
        others = {name for _, name, _ in secret_files(pod)} - {"db-cluster", f"db-tls-{role}"}
        if role == "router":
            assert (settings.auth, others) == ("enforce", {"db-tls-https", "db-tls-operator"})
            HttpsContext(f"{root}{settings.https_certificate}", f"{root}{settings.https_key}")
            read_keyring(f"{root}{settings.key_file}")
            assert [key.user.admin for key in read_credentials(f"{root}{settings.credentials_file}")] == [True]
        else:
            assert not others
            assert [file.name for file in (root / "cluster").iterdir()] == ["cluster.toml"]


def test_dollar_signs_in_settings_reach_the_process_unchanged():
    text = "a$$b$(POD_NAME)$$(POD_NAME)$c$"
    shared = {"archive": "none", "s3_access_key_id": text}
    own = {"settings": {"s3_secret_access_key": text, "page_origins": ["https://a$$b", "https://$(POD_NAME)"]}}
    pods = dict(pods_in(objects_in(helm(OWN_SECRETS | {"settings": shared, "routers": own}))))
    router = settings_of("router", pods["router"])
    assert (router.s3_access_key_id, router.s3_secret_access_key, router.name) == (text, text, "db-router-1-0")
    assert list(router.page_origins) == own["settings"]["page_origins"]


@pytest.mark.slow
def test_helm_and_kubernetes_accept_all_objects():
    linted = helm(EVERYTHING, ("lint", "--strict"))
    assert linted.returncode == 0, linted.stdout
    for each in objects_in(helm(EVERYTHING)):
        if each["kind"] not in EXTENSIONS:
            kubernetes_validate.validate(each, "1.30", strict=True)


def test_further_settings_reach_their_processes():
    settings = {role: settings_of(role, pod) for role, pod in pods_in(objects_in(helm(EVERYTHING | OWN_SECRETS)))}
    assert {each.archive_reserve_bytes for each in settings.values()} == {8 << 30}
    assert (settings["autoadmin"].log_level, settings["router"].log_level) == ("debug", "error")
    assert settings["router"].page_origins == ("https://a", "https://b")
    assert settings["storagenode"].zone in REQUIRED["zones"]


@pytest.mark.extended
def test_with_cert_manager_nothing_is_random_and_each_mounted_certificate_is_requested():
    values = OWN_SECRETS | {"tls": {"source": "cert-manager", "issuerRef": {"name": "own"}, "hosts": ["db.example"]}}
    objects = objects_in(helm(values))
    assert objects == objects_in(helm(values))
    requested = {each["spec"]["secretName"]: each["spec"] for each in of_kind(objects, "Certificate").values()}
    assert {name for _, pod in pods_in(objects) for _, name, _ in secret_files(pod)} == {"db-cluster", *requested}
    assert requested["db-tls-router"]["dnsNames"] == ["router.c1.trizone.internal"]
    assert "db.example" in requested["db-tls-https"]["dnsNames"]


def test_each_volume_is_tied_to_a_zone_and_each_member_is_named_by_its_pod():
    zones, addresses = {"autoadmin": [], "storagenode": []}, set()
    objects = objects_in(helm(OWN_SECRETS))
    for name, each in of_kind(objects, "StatefulSet").items():
        ((role, pod),) = pods_in([each])
        if "volumeClaimTemplates" in each["spec"]:
            required = pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
            zones[role] += required["nodeSelectorTerms"][0]["matchExpressions"][0]["values"]
        if role == "autoadmin":
            assert each["spec"]["replicas"] == 1
            addresses.add(f"{name}-0.db-autoadmin.default.svc.cluster.local:7000")
    assert zones == dict.fromkeys(zones, REQUIRED["zones"])
    assert set(settings_of("router", dict(pods_in(objects))["router"]).auto_admins) == addresses


def test_every_job_has_a_deadline():
    jobs = of_kind(objects_in(helm(EVERYTHING | OWN_SECRETS)), "Job", "CronJob")
    assert "db-backup" in jobs
    assert all(each["spec"].get("jobTemplate", each)["spec"]["activeDeadlineSeconds"] for each in jobs.values())


def test_without_tls_no_pod_needs_a_certificate():
    for role, pod in pods_in(objects_in(helm(OWN_SECRETS | {"tls": {"internal": False, "https": False}}))):
        assert {name for _, name, _ in secret_files(pod)} == {"db-cluster"}
        assert not settings_of(role, pod).tls_certificate


@pytest.mark.extended_once
@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"secrets": {"create": True}}, "would draw new secrets"),
        ({"tls": {"source": "chart"}}, "would draw new secrets"),
        ({"tls": {"source": "cert-manager"}}, "needs tls.issuerRef.name"),
        ({"secrets": {"create": False}, "tls": {"source": "cert-manager", "issuerRef": {"name": "a"}}}, "clusterId"),
        ({"image": {}}, "Set image.repository"),
        ({"zones": ["a", "b"]}, "Set zones to three"),
        ({"zones": ["a", "A", "b"]}, "the same name"),
        ({"zones": ["autoadmin-a", "a", "b"]}, "the same name"),
        ({"zones": ["a", "b", "c" * 40]}, "over 52 characters"),
        ({"fullnameOverride": "1st"}, "must begin with a letter"),
        ({"nameOverride": "a" * 38}, "at most 40"),
        ({"podLabels": {"team": "two words"}}, "podLabels"),
        ({"podSecurityContext": {"runAsUser": "1000"}}, "runAsUser"),
        ({"serviceAccount": {"name": "db-restart"}}, "is a hook's"),
        ({"serviceAccount": {"annotations": {"a": "b"}}}, "needs serviceAccount.create"),
        ({"storageNodes": {"perZone": 0}}, "perZone"),
        ({"storageNodes": {"replicas": 2}}, "replicas"),
        ({"settings": {"archive": "none", "data": "/tmp"}}, "The chart decides the setting data"),
        ({"backups": {"schedule": "@daily"}}, "needs archive"),
        ({"backups": {"keep": 1001}}, "keep"),
        # Besides the settings, only these texts reach `env` or `args`, where Kubernetes would expand them.
        ({"backups": {"maxAge": "$(A)"}}, "maxAge"),
        ({"clusterDomain": "$(A)"}, "clusterDomain"),
        ({"zones": ["a", "b", "c$$c"]}, "zones"),
        ({"routers": {"auth": "$(A)"}}, "auth"),
    ],
)
def test_wrong_values_are_refused(values, message):
    done = helm(OWN_SECRETS | values)
    assert done.returncode
    assert message in done.stderr


def test_the_chart_has_the_current_version_and_alert_rules():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert chart["version"] == chart["appVersion"] == version.partition(".dev")[0]
    own, source = CHART / "files/rules.yaml", ROOT / "deploy/prometheus/trizone.rules.yml"
    assert own.read_text().split("\ngroups:")[1] == source.read_text().split("\ngroups:")[1], "run `make generated`"


@pytest.mark.extended
def test_only_a_new_cluster_needs_an_archive_or_none():
    values = OWN_SECRETS | {"settings": {}}
    assert "settings.archive=none" in helm(values).stderr
    assert objects_in(helm(values, ("template", "db", "--is-upgrade")))


@pytest.mark.parametrize("is_declared", [False, True])
def test_the_notes_say_which_volumes_encryption_needs(tmp_path, is_declared):
    chart = shutil.copytree(CHART, tmp_path / "chart")
    # Only an installation prints the notes, so an object takes them in.
    notes = '{{ include (print .Template.BasePath "/NOTES.txt") . | quote }}'
    (chart / "templates/notes.yaml").write_text(f"kind: Notes\nmetadata: {{ name: notes }}\ntext: {notes}\n")
    settings = {"archive": "none", "kms_endpoint": "https://kms", "volume_is_encrypted": is_declared}
    objects = objects_in(run_helm(chart, REQUIRED | OWN_SECRETS | {"settings": settings}, "template", "db"))
    assert ("set settings.volume_is_encrypted=true" in of_kind(objects, "Notes")["notes"]["text"]) != is_declared
