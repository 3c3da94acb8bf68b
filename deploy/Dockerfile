# One image for every process of Trizone: docker build -f deploy/Dockerfile -t trizone .
# Without a command it runs a whole cluster: docker run -p 127.0.0.1:8000:8000 trizone
# With --target dynamodb-local it has the user, working directory and command of DynamoDB Local's image.
# It builds with the classic builder of Docker 20.10 too, so without `RUN --mount`, `COPY --chmod` and heredocs.
ARG PYTHON_IMAGE=python:3.14-slim-trixie

FROM ${PYTHON_IMAGE} AS dependencies
# For the C extension. The compiler does not reach the final image.
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev
RUN python3 -m venv /opt/trizone
# What is needed first: it changes seldom. The image has all extras, and boto3 for the examples.
COPY pyproject.toml constraints.txt /source/
RUN python3 -c 'import tomllib; project = tomllib.load(open("/source/pyproject.toml", "rb"))["project"]; \
        extras = project["optional-dependencies"]; del extras["dev"]; \
        print(*project["dependencies"], *sum(extras.values(), []), "boto3", sep="\n")' \
        > /source/dependencies.txt \
    && /opt/trizone/bin/pip install --no-cache-dir --disable-pip-version-check \
        --constraint /source/constraints.txt --requirement /source/dependencies.txt

# Trizone gets a layer of its own, so that changed source leaves the large one of its libraries as it is.
FROM dependencies AS build
COPY . /source/
RUN /opt/trizone/bin/pip install --no-cache-dir --disable-pip-version-check --no-deps --root /built /source

FROM dependencies AS libraries
RUN /opt/trizone/bin/pip uninstall --yes --quiet pip
# This file allows `trizone container`: see trizone/cluster/runtime/image.py.
RUN touch /opt/trizone/container-image

FROM ${PYTHON_IMAGE} AS base
# For health checks written for DynamoDB Local's image, whose sh is bash.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl wget netcat-openbsd \
    && rm -rf /var/lib/apt/lists/* \
    && ln -sf bash /bin/sh
# Python's image has no bytecode for the standard library, and a read-only container cannot keep any: each start and
# each health check would compile what it imports. The library's tests hold files with errors of syntax.
RUN python3 -m compileall -q -x '/(tests?|site-packages)/' "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
# The folders exist and are the user's, so that new volumes mounted there are too.
RUN groupadd --gid 10001 trizone \
    && useradd --uid 10001 --gid trizone --home-dir /data --no-create-home --shell /usr/sbin/nologin trizone \
    && mkdir /data /cluster /archive \
    && chown trizone:trizone /data /cluster /archive
# That image's user and folders.
RUN groupadd --gid 1000 dynamodblocal \
    && useradd --uid 1000 --gid dynamodblocal --no-create-home --shell /usr/sbin/nologin dynamodblocal \
    && install -d -m 777 -o dynamodblocal -g dynamodblocal /home/dynamodblocal /home/dynamodblocal/data \
    && ln -s /usr/local/bin/java /usr/bin/java
COPY deploy/bin /usr/local/bin
RUN chmod 755 /usr/local/bin/java /usr/local/bin/curl /usr/local/bin/wget
COPY --from=libraries /opt/trizone /opt/trizone
COPY --from=build /built/opt/trizone /opt/trizone
# The extension is optional for pip, which would hide a failure to compile it.
RUN /opt/trizone/bin/python -I -c 'import trizone.dynamo._item_scan'
COPY examples /opt/trizone/examples
COPY deploy/healthcheck.py deploy/helm_hooks.py /opt/trizone/
ENV PATH=/opt/trizone/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    PYTHONDONTWRITEBYTECODE=1 \
    TRIZONE_LOG_FORMAT=json \
    TRIZONE_METRICS_LISTEN=0.0.0.0:9090
EXPOSE 8000
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=180s --retries=3 CMD ["python3", "-I", "-S", "/opt/trizone/healthcheck.py"]
ENTRYPOINT ["trizone"]

FROM base AS dynamodb-local
RUN chown dynamodblocal:dynamodblocal /data
USER dynamodblocal
WORKDIR /home/dynamodblocal
# ./data makes a new volume there writable. That image lacks it, so Dockerfiles built on it may `RUN mkdir data`.
ONBUILD RUN rmdir /home/dynamodblocal/data
CMD ["-jar", "DynamoDBLocal.jar", "-inMemory"]

# For `make drill`, which also runs the console as a service.
FROM base AS drill
COPY --chown=10001:10001 deploy/console.py /opt/trizone/console.py
USER 10001:10001
WORKDIR /data

FROM base
USER 10001:10001
WORKDIR /data
CMD ["container"]
