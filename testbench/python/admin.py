"""librdkafka creates topics for the scenario `unnoticed`. The arguments and the output are those of `testbench/go/admin`."""

import sys

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 90

LOGINS = {
    "scram": {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "worker",
        "sasl.password": "users-secret",
    },
    "mtls": {
        "security.protocol": "SSL",
        "ssl.ca.location": "ca.pem",
        "ssl.certificate.location": "client.crt",
        "ssl.key.location": "client.key",
    },
}


def create(login: str, bootstrap: str, topic: str) -> str:
    admin = AdminClient({"bootstrap.servers": bootstrap, "broker.address.family": "v4", "log_level": 0} | LOGINS[login])
    try:
        admin.create_topics([NewTopic(topic, 1, 1)], request_timeout=PATIENCE)[topic].result()
    except KafkaException as error:
        return "failed " + " ".join(str(error).split())
    return "ok"


def main(login: str, bootstraps: str, topic: str) -> None:
    for number, bootstrap in enumerate(bootstraps.split(",")):
        print(create(login, bootstrap, f"{topic}-{number}"), flush=True)


main(*sys.argv[2:])
