"""Requests to the servers of a test. None of them passes a proxy."""

import base64
import contextlib
import http.client
import json
import socket
import urllib.parse

from waiting import require


def ask(method, url, body=None, seconds=5, login=None):
    """The status and the text of the answer; (0, the error) if there is none. `login` is USER:PASSWORD."""
    place = urllib.parse.urlsplit(url).netloc
    headers = {} if body is None else {"Content-Type": "application/json"}
    if login:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    with contextlib.closing(http.client.HTTPConnection(place, timeout=seconds)) as connection:
        try:
            connection.request(method, url.removeprefix(f"http://{place}"), None if body is None else json.dumps(body),
                               headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


def request(method, url, body=None, seconds=5, statuses=range(200, 300)):
    """The text of an answer that must have one of these statuses."""
    status, text = ask(method, url, body, seconds)
    require(status in statuses, f"{method} {url}: status {status}: {text[:600]}")
    return text


def document(url, seconds=5):
    return json.loads(request("GET", url, seconds=seconds))


def zookeeper_status(address, port, seconds):
    """The values of the command `srvr`, by name. A server that does not serve has no "Mode"."""
    with contextlib.suppress(OSError), socket.create_connection((address, port), seconds) as connection:
        connection.sendall(b"srvr")
        return dict(line.strip().split(": ", 1) for line in connection.makefile() if ": " in line)
    return {}
