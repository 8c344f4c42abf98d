"""A token travels in clear text only on loopback, or on request."""

import socket
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest import mock

from fanfold import Client, Error
from fanfold._wire import Nodes


class AddressTest(unittest.TestCase):
    def test_with_a_token_no_scheme_means_tls(self):
        for address in (
            "a:1",
            "10.0.0.1:1",
            "[fd00::1]:1",
            "127.0.0.1.example:1",
            "localhost.example:1",
        ):
            self.assertEqual("https://" + address, Nodes(address, None, "", "token").pick())
            self.assertEqual("http://" + address, Nodes(address, None, "", "").pick())
            self.assertEqual(
                "http://" + address, Nodes("http://" + address, None, "", "token").pick()
            )
        for address in ("127.9.9.9:1", "[::1]:1", "localhost:1"):
            self.assertEqual("http://" + address, Nodes(address, None, "", "token").pick())

    def test_a_node_without_tls_fails_at_once_and_gets_no_token(self):
        received = []

        class Plain(BaseHTTPRequestHandler):
            def handle(self):
                received.append(self.request.recv(1 << 16))
                self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")

        server = HTTPServer(("127.0.0.1", 0), Plain)
        self.addCleanup(server.server_close)
        threading.Thread(target=server.handle_request, daemon=True).start()
        connect = socket.create_connection
        client = Client("a:7400", certificates="", token="", worker_token="ff_secret")
        self.addCleanup(client.close)
        redirect = mock.patch("socket.create_connection", lambda *_: connect(server.server_address))
        with redirect, self.assertRaisesRegex(Error, "write http://a:7400"):
            client.call("ListTokens", {})
        self.assertNotIn(b"ff_secret", received[0])
