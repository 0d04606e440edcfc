"""try-ensemble.py AUTHORITY ADDRESS...

Fails if a server's certificate is not from this authority, which is given in base64, or if no server responds.
A new host has Python, but may lack the program openssl.
"""

import base64
import socket
import ssl
import sys

PORT = 2281
SECONDS = 10


def responds(context: ssl.SSLContext, address: str) -> bool:
    try:
        with socket.create_connection((address, PORT), SECONDS) as connection:
            context.wrap_socket(connection, server_hostname=address).close()
    except ssl.SSLCertVerificationError as error:
        sys.exit(f"The certificate of {address}:{PORT} is not accepted: {error.verify_message}. No host has been "
                 "changed. Check matriarch_shared_zookeeper and matriarch_shared_credentials.")
    except (ssl.SSLError, ConnectionResetError):
        # The server has shown its certificate, and wants one from the client.
        return True
    except OSError:
        return False
    return True


def main() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=base64.b64decode(sys.argv[1]).decode())
    responding = [address for address in sys.argv[2:] if responds(context, address)]
    if not responding:
        sys.exit(f"No server of matriarch_shared_zookeeper responds on port {PORT}. No host has been changed. "
                 "Check the addresses and the firewalls.")


main()
