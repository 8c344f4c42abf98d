# frozen_string_literal: true

require_relative "helper"

# A token travels in clear text only on loopback, or on request.
class AddressTest < Minitest::Test
  def connection(address, token) = Fanfold.const_get(:Connection).new(address, nil, token)

  def url_of(address, token) = connection(address, token).instance_variable_get(:@nodes).first.to_s

  def test_with_a_token_no_scheme_means_tls
    %w[a:1 10.0.0.1:1 [fd00::1]:1 127.0.0.1.example:1 localhost.example:1].each do |address|
      assert_equal "https://#{address}", url_of(address, "token")
      assert_equal "http://#{address}", url_of(address, nil)
      assert_equal "http://#{address}", url_of("http://#{address}", "token")
    end
    %w[127.9.9.9:1 [::1]:1 localhost:1].each { |address| assert_equal "http://#{address}", url_of(address, "token") }
  end

  def test_a_node_without_tls_fails_at_once_and_gets_no_token
    TCPServer.open("127.0.0.1", 0) do |server|
      received = Thread.new do
        socket = server.accept
        socket.readpartial(1 << 16).tap { socket.write("HTTP/1.1 400 Bad Request\r\n\r\n") }
      ensure
        socket&.close
      end
      address = "127.0.0.1:#{server.addr[1]}"
      error = assert_raises(Fanfold::Error) { connection("https://#{address}", "ff_secret").request("/") }
      refute_predicate error, :transient?
      assert_includes error.message, "write http://#{address}"
      refute_includes received.value, "ff_secret"
    end
  end
end
