# frozen_string_literal: true

module Fanfold
  # Sends requests to one node, and moves to the next when that fails. A follower forwards them to
  # the leader. It can be shared by threads, and survives a fork.
  class Connection
    NETWORK_ERRORS = [IOError, SystemCallError, SocketError, Timeout::Error, OpenSSL::SSL::SSLError,
                      Net::HTTPBadResponse, Net::ProtocolError, JSON::ParserError].freeze
    # With these codes, or the status 409, a node rejects a worker's request.
    REJECTIONS = %w[INVALID UNAUTHENTICATED FORBIDDEN TOO_LARGE INTERNAL].freeze

    # Whether a proxy, which may recover, has answered a worker. Its JSON can have a code too.
    def self.from_proxy?(error)
      return false unless (status = error&.status)

      status == 404 || status >= 502 || error.code == "HTTP" || (status != 409 && !REJECTIONS.include?(error.code))
    end

    # A proxy can answer with the status 200 and JSON of its own, which lacks the field that a node sends.
    def self.expect_from_node(response, field, type = Array)
      return if response.is_a?(Hash) && response[field].is_a?(type)

      raise Error.new("HTTP", "the response is not from a node", status: 200)
    end

    # Names are not resolved, because DNS may give another answer when the client connects.
    LOOPBACK = /\A(localhost|::1|127(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3})\z/i

    def initialize(address, certificates, token)
      @certificates = certificates
      @nodes = Array(address).join(",").split(",").map { |node| url_of(node.strip, token) }
      if @nodes.empty? || !@nodes.all?(certificates ? URI::HTTPS : URI::HTTP)
        raise Error.new("INVALID", "an address must be HOST:PORT or a URL, which with certificates needs https")
      end

      @headers = { "Content-Type" => "application/json", "Accept-Encoding" => "identity" }
      @headers["Authorization"] = "Bearer #{token.strip}" if token
      @lock = Mutex.new
      @idle = []
      @pid = Process.pid
      @answered = nil # when a node last did
    end

    # Whether the next request is likely to find an open connection, so that no thread waits for
    # another's handshake. Net::HTTP reopens a stale connection after it has been given the request.
    def busy? = !@idle.empty? && !@answered.nil? && Fanfold.now - @answered < 1

    # The seconds since a request last passed.
    def silent_for = @answered ? Fanfold.now - @answered : 0.0

    # A tracer wraps Net::HTTP to add the calling thread's traceparent header, which a node gives only
    # to a job that is sent alone.
    def traced?
      original = Net::HTTP.instance_method(:head).source_location&.first
      %i[send_request request transport_request].any? do |name|
        Net::HTTP.instance_method(name).source_location&.first != original
      end
    end

    # Whether a proxy has responded in place of a cluster that was reached before.
    def route_lost?(error)
      return false if !@answered || error.transient?
      return true if error.code == "HTTP" || error.status.to_i >= 502

      # A gateway's JSON can have a code too, but a node has only these for these statuses.
      [401, 403, 404].include?(error.status) && !%w[UNAUTHENTICATED FORBIDDEN NOT_FOUND].include?(error.code)
    end

    # Repeats the block while it fails temporarily, for up to that many seconds.
    def retrying(timeout)
      deadline = Fanfold.now + timeout
      unknown = false
      (0..).each do |tries|
        return yield
      rescue Error => e
        unknown ||= e.code == "OUTCOME_UNKNOWN"
        if !e.transient? || Fanfold.now > deadline
          raise(unknown && e.transient? ? Error.new("OUTCOME_UNKNOWN", e.message) : e)
        end

        sleep([0.02 * tries, 0.5].min)
      end
    end

    # Makes one try, with GET if there is no body. Returns the status and the decoded response. The
    # node may take wait seconds to respond. A block provides the body once there is a connection.
    def request(path, body = nil, wait: 0, headers: {})
      node, http = take
      http ||= connect(node)
      body = yield if block_given?
      http.read_timeout = http.write_timeout = wait + 3 + (body.to_s.bytesize / 1e6)
      response = http.send_request(body ? "POST" : "GET", node.path + path, body, @headers.merge(headers))
      raise error_of(response) unless %w[200 202].include?(response.code)
      raise EOFError, "the response is incomplete" if response.body.bytesize < response.content_length.to_i

      decoded = JSON.parse(response.body, max_nesting: false)
      @answered = Fanfold.now
      kept = @lock.synchronize { @idle.push(http) if node.equal?(@nodes.first) }
      [response.code.to_i, decoded]
    rescue Error => e
      leave(node) if e.transient? || e.code == "HTTP" || e.status.to_i >= 502
      raise
    rescue *NETWORK_ERRORS => e
      leave(node)
      status = response&.code&.to_i if e.is_a?(JSON::ParserError) # such as a proxy's page
      raise Error.new(http ? "OUTCOME_UNKNOWN" : "UNAVAILABLE", "#{node}: #{Fanfold.text(e.message)[0, 500]}", status:)
    ensure
      http.finish if http && !kept
    end

    private

    # With a token, no scheme means TLS. A node's rejection would come when the token has crossed the network.
    def url_of(address, token)
      return URI(address.chomp("/")) if address.include?("://")

      secure = @certificates || (!token.to_s.empty? && !LOOPBACK.match?(URI("http://#{address}").hostname))
      URI("http#{"s" if secure}://#{address.chomp("/")}")
    end

    def take
      @lock.synchronize do
        @idle = [] unless @pid == Process.pid # the parent process still uses them
        @pid = Process.pid
        [@nodes.first, @idle.pop]
      end
    end

    def leave(node)
      @lock.synchronize do
        next unless node.equal?(@nodes.first)

        @nodes.rotate!
        @idle.each(&:finish).clear
      end
    end

    def connect(node)
      options = { use_ssl: node.scheme == "https", open_timeout: 3, keep_alive_timeout: 30, max_retries: 0 }
      Net::HTTP.start(node.hostname, node.port, nil, options.merge(tls_options))
    rescue OpenSSL::SSL::SSLError => e
      advice = tls_advice(node, e)
      raise(advice ? Error.new("TLS", "#{node}: #{e.message}; #{advice}") : e)
    end

    # Once a node has answered, the settings are right, and a failed handshake is retried.
    def tls_advice(node, error)
      return if @answered || @certificates || !@headers.key?("Authorization")

      case error.message
      when /wrong version number|record layer failure|packet length too long/
        "with a token, TLS is the default: to send the token in clear text, write #{node.to_s.sub("https", "http")}"
      when /certificate verify failed/ then "set FANFOLD_TLS to a directory with the cluster's ca.crt"
      end
    end

    # The files are read for each connection, so renewed certificates need no restart.
    def tls_options
      return {} unless @certificates

      ca, cert, key = %w[ca.crt tls.crt tls.key].map { |name| File.join(@certificates, name) }
      options = File.exist?(ca) ? { cert_store: OpenSSL::X509::Store.new.add_file(ca) } : {}
      if File.exist?(cert)
        leaf, *chain = OpenSSL::X509::Certificate.load(File.read(cert))
        options.update(cert: leaf, extra_chain_cert: chain, key: OpenSSL::PKey.read(File.read(key)))
      end
      options.empty? ? raise(Error.new("TLS", "#{@certificates} has neither ca.crt nor tls.crt")) : options
    end

    def error_of(response)
      text = Fanfold.text(response.body)
      info = response.content_type == "application/json" ? JSON.parse(response.body) : {}
      info = {} unless info.is_a?(Hash) # a proxy can send any JSON
      if response.code == "422"
        code = info["code"] == "CANCELED" ? "JOB_CANCELED" : "JOB_FAILED"
        return Error.new(code, info["message"], type: info["type"], details: info["details"])
      end
      wrapped = Array(info["details"]).grep(Hash).dig(0, "debug") # by the full API
      info = wrapped if wrapped.is_a?(Hash)
      status = response.code.to_i
      plain = "HTTP #{status}: #{text[0, 500]}"
      return Error.new(info["code"], info["message"] || plain, status:) if info["code"].to_s.match?(/\A[A-Z_]+\z/)

      temporary = [408, 429, 500, 502, 503, 504].include?(status)
      Error.new(temporary ? "OUTCOME_UNKNOWN" : "HTTP", plain, status:)
    end
  end
  private_constant :Connection
end
