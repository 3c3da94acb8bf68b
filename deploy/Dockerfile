# One image for every process of Trizone: docker build -f deploy/Dockerfile -t trizone .
# Without a command it runs a whole cluster: docker run -p 127.0.0.1:8000:8000 trizone
# It builds with the classic builder of Docker 20.10 too, so without `RUN --mount`, `COPY --chmod` and heredocs.
ARG PYTHON_IMAGE=python:3.11-slim-bookworm

FROM ${PYTHON_IMAGE} AS build
RUN python3 -m venv /opt/trizone
# What is needed first: it changes seldom.
COPY pyproject.toml constraints.txt /source/
RUN python3 -c 'import tomllib; print(*tomllib.load(open("/source/pyproject.toml", "rb"))["project"]["dependencies"], sep="\n")' \
        > /source/dependencies.txt \
    && /opt/trizone/bin/pip install --no-cache-dir --disable-pip-version-check \
        --constraint /source/constraints.txt --requirement /source/dependencies.txt
COPY . /source/
RUN /opt/trizone/bin/pip install --no-cache-dir --disable-pip-version-check --no-deps /source \
    && /opt/trizone/bin/pip uninstall --yes --quiet pip setuptools
# This file allows `trizone container`: see trizone/cluster/runtime/image.py.
RUN touch /opt/trizone/container-image

FROM ${PYTHON_IMAGE}
# The folders exist and are the user's, so that new volumes mounted there are too.
RUN groupadd --gid 10001 trizone \
    && useradd --uid 10001 --gid trizone --home-dir /data --no-create-home --shell /usr/sbin/nologin trizone \
    && mkdir /data /cluster /archive \
    && chown trizone:trizone /data /cluster /archive
COPY --from=build /opt/trizone /opt/trizone
COPY deploy/healthcheck.py /opt/trizone/healthcheck.py
ENV PATH=/opt/trizone/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    PYTHONDONTWRITEBYTECODE=1 \
    TRIZONE_LOG_FORMAT=json \
    TRIZONE_METRICS_LISTEN=0.0.0.0:9090
USER 10001:10001
WORKDIR /data
EXPOSE 8000
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["python3", "-I", "-S", "/opt/trizone/healthcheck.py"]
ENTRYPOINT ["trizone"]
CMD ["container"]
