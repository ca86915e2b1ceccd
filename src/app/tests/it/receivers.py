"""A webhook over HTTPS, and a mail server that requires STARTTLS and a login. They print each message as JSON.

    receivers.py CERTIFICATE KEY PASSWORD

The first line has their ports. They run until the input is closed.
"""

import asyncio
import email
import email.policy
import json
import ssl
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from aiosmtpd.smtp import SMTP, AuthResult

certificate, key, password = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(certificate, key)


def report(**fields):
    sys.stdout.write(json.dumps(fields) + "\n")
    sys.stdout.flush()


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        report(channel="webhook", text=body["text"], kind=body["kind"])
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Mailbox:
    async def handle_DATA(self, _server, _session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        report(channel="smtp", text=mail.get_content(), subject=mail["Subject"], to=envelope.rcpt_tos)
        return "250 OK"


def check_login(_server, _session, _envelope, _mechanism, login):
    return AuthResult(success=login.password.decode() == password, handled=False)


def mail_session():
    return SMTP(
        Mailbox(),
        hostname="localhost",
        tls_context=tls,
        require_starttls=True,
        auth_required=True,
        authenticator=check_login,
    )


async def main():
    webhook = ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
    webhook.socket = tls.wrap_socket(webhook.socket, server_side=True)
    threading.Thread(target=webhook.serve_forever, daemon=True).start()
    mail = await asyncio.get_running_loop().create_server(mail_session, "127.0.0.1", 0)
    report(webhook=webhook.server_port, smtp=mail.sockets[0].getsockname()[1])
    await asyncio.to_thread(sys.stdin.read)


asyncio.run(main())
