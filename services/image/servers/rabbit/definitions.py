"""Writes (dump) or reads (load) the queues, exchanges and bindings of a virtual host. RabbitMQ cannot export messages."""

import base64
import json
import os
import ssl
import sys
import urllib.request


def call(body=None):
    login = base64.b64encode("{SERVICE_USER}:{SERVICE_PASSWORD}".format_map(os.environ).encode()).decode()
    url = "https://{SERVICE_HOST}:{SERVICE_PORT}/api/definitions/{SERVICE_NAME}".format_map(os.environ)
    request = urllib.request.Request(url, body, {"Authorization": "Basic " + login, "Content-Type": "application/json"})
    return urllib.request.urlopen(request, timeout=300, context=ssl.create_default_context(cafile="/tmp/ca.pem"))


def declared(source):
    """What apps have declared, without the policies and limits of the plan."""
    definitions = json.load(source)
    return json.dumps({kind: definitions[kind] for kind in ("queues", "exchanges", "bindings")})


if sys.argv[1] == "dump":
    print(declared(call()))
else:
    call(declared(sys.stdin).encode())
