# frozen_string_literal: true

module Fanfold
  # A large result in a report would start over after each timeout. So it goes ahead in pieces, and the
  # report only refers to it. The leader is told that the handler has finished, and then waits for as long
  # as pieces arrive (docs/internals/sessions.md).
  class Uploader
    # A result of up to SMALL bytes always travels in its report, and one above LARGE never does. Those
    # in between do if they fit into the window.
    SMALL = 1 << 10
    LARGE = 32 << 10
    MAX_PIECES = 32 # in flight, because each needs a connection
    PIECE_WAIT = 2 # beyond the usual timeout, for the window that is ahead of a request
    FINISHED_AFTER = 0.1 # quicker uploads cost no log entry
    FINISHED_EVERY = 1 # a failover can lose that message unnoticed
    FINISHED_RETRY = 0.5
    TICK = 0.05
    REJECTION_PAUSE = 2
    WARN_AFTER = 5 # outlasts a failover
    STALL_LEASES = 4 # the leader has the same limit
    WAIT_CODES = %w[NO_LEADER NOT_LEADER OVERLOADED].freeze
    HEADERS = { "Content-Type" => "application/octet-stream" }.freeze

    # It lasts until its report is answered. Without an ID, it needs no more pieces.
    Upload = Struct.new(:attempt, :json, :announce_at, :id, :offset, :failures, :piece, :revoked)
    Piece = Struct.new(:path, :data, :load, :released)

    # The reporter gets the reports and the warnings. Background runs a block in a thread.
    def initialize(connection, session, reporter, background)
      @connection = connection
      @session = session
      @reporter = reporter
      @background = background
      @lock = Mutex.new # guards what follows, and the uploads
      @window = UploadWindow.new([1, session.lease / 5.0].min)
      @uploads = {} # by lease, oldest first
      @inline = {} # the sizes of the results above SMALL that travel in unanswered reports, by lease
      @inline_bytes = @pieces = @sending = 0
      @advanced = @told_to_wait = Fanfold.now
    end

    # Returns whether a result of that size may travel in its report, and counts it until forget.
    def admit(attempt, bytes)
      return true if bytes <= SMALL

      @lock.synchronize do
        next false if bytes > LARGE || @inline_bytes + bytes > @window.size

        @inline_bytes += @inline[attempt.lease] = bytes
        true
      end
    end

    def start(attempt, json)
      forget(attempt)
      @lock.synchronize do
        @advanced = Fanfold.now if @uploads.empty?
        upload = @uploads[attempt.lease] = Upload.new(attempt, json, Fanfold.now + FINISHED_AFTER)
        begin_upload(upload)
      end
    end

    # Is for a result that the leader no longer has, as after a failover.
    def restart(attempt) = @lock.synchronize { begin_upload(@uploads.fetch(attempt.lease)) }

    # Is called when an attempt's report has been answered.
    def forget(attempt)
      @lock.synchronize do
        @inline_bytes -= @inline.delete(attempt.lease) || 0
        @uploads.delete(attempt.lease)
      end
    end

    # Whether a shutdown has uploads to wait for.
    def advancing?
      @lock.synchronize do
        @uploads.any? && Fanfold.now - [@advanced, @told_to_wait].max < STALL_LEASES * @session.lease
      end
    end

    # Tells the leader of finished handlers. It does not return, and the uploads end with its thread.
    def run
      loop do
        sleep TICK
        all = @lock.synchronize { @uploads.values }
        next if all.none? { |upload| upload.announce_at <= Fanfold.now }

        all.group_by { |upload| upload.attempt.session }.each { |session, some| announce(session, some) }
      end
    ensure
      @closed = true
    end

    private

    # Only this response tells of a revocation for certain. A poll also cancels an attempt at its timeout.
    def announce(session, uploads)
      canceled = @session.finished(session, uploads.map { |upload| upload.attempt.lease })
      @lock.synchronize do
        uploads.each { |upload| upload.announce_at = Fanfold.now + FINISHED_EVERY }
        @uploads.values_at(*canceled).compact.each { |upload| revoke(upload) }
      end
    rescue Error => e
      @lock.synchronize do
        @told_to_wait = Fanfold.now if WAIT_CODES.include?(e.code)
        uploads.each { |upload| revoke(upload) } if e.code == "STALE"
        uploads.select(&:id).each { |upload| report_whole(upload) } if e.code == "INVALID"
      end
      sleep FINISHED_RETRY
    end

    # A node of 0.9 has no uploads. Its 404 looks like a proxy's, but only it rejects the field finished.
    def report_whole(upload)
      @uploads.delete(upload.attempt.lease)
      complete(upload, upload.attempt.report_of(upload.json))
    end

    # The methods from here to send_piece need the lock.
    def begin_upload(upload)
      upload.id = SecureRandom.hex(16)
      upload.offset = upload.failures = 0
      upload.revoked || upload.attempt.revoked? ? revoke(upload) : fill_window
    end

    def revoke(upload)
      upload.revoked = true
      return unless upload.id

      Fanfold.log("the upload of job #{upload.attempt.job} ends, because its attempt was canceled or has failed")
      complete(upload, JSON.generate({ lease: upload.attempt.lease, release: true, leaseLost: true }))
    end

    def complete(upload, report, uploaded: false)
      upload.id = nil
      @reporter.resume(upload.attempt, report, uploaded:)
      fill_window
    end

    # The oldest upload comes first: side by side, all would finish late.
    def fill_window
      @uploads.each_value do |upload|
        next if upload.id.nil? || upload.piece

        bytes = @window.piece_of(upload.json.bytesize - upload.offset)
        break if @sending + bytes > @window.size || @pieces == MAX_PIECES || @closed

        @pieces += 1
        @sending += bytes
        upload.piece = Piece.new(path_of(upload), upload.json.byteslice(upload.offset, bytes), @sending + @inline_bytes)
        @background.call { send_piece(upload, upload.piece) }
      end
    end

    def path_of(upload)
      query = { session: upload.attempt.session, namespace: @session.namespace, id: upload.id,
                size: upload.json.bytesize, offset: upload.offset }
      "/v1/worker/upload?#{URI.encode_www_form(query)}"
    end

    def release(piece)
      return if piece.released

      piece.released = true
      @pieces -= 1
      @sending -= piece.data.bytesize
    end

    def acknowledge(upload, response, sent)
      @advanced = Fanfold.now
      @window.adjust(upload.piece.data.bytesize, upload.piece.load, @advanced - sent)
      @session.renew(upload.attempt.session, sent)
      upload.failures = 0
      upload.offset = response["offset"]
      return unless upload.id && response["blob"]

      complete(upload, JSON.generate({ lease: upload.attempt.lease, blob: response["blob"] }), uploaded: true)
    end

    # Returns the pause before the next try. Even a final rejection is repeated, because the work is done
    # and a proxy may be repaired. The leader ends that wait.
    def learn_from(error, upload)
      bytes = upload.piece.data.bytesize
      return 0 if error.status == 413 && @window.lower_max_piece(bytes)

      if error.transient?
        WAIT_CODES.include?(error.code) ? @told_to_wait = Fanfold.now : @window.shrink(bytes)
        return [TICK * (upload.failures += 1), REJECTION_PAUSE].min
      end
      release(upload.piece) # a proxy may reject only this result
      fill_window
      REJECTION_PAUSE
    end

    def send_piece(upload, piece)
      sent = Fanfold.now
      _, response = @connection.request(piece.path, piece.data, wait: PIECE_WAIT, headers: HEADERS)
      Connection.expect_from_node(response, "offset", Integer)
      Connection.expect_from_node(response, "blob", Hash) unless (0...upload.json.bytesize).cover?(response["offset"])
      @lock.synchronize { acknowledge(upload, response, sent) }
    rescue Error => e
      pause = @lock.synchronize { learn_from(e, upload) }
      @reporter.warn_of(upload.attempt, e) if Fanfold.now - @advanced >= WARN_AFTER
      sleep pause
    ensure
      @lock.synchronize do
        release(piece)
        upload.piece = nil
        fill_window
      end
    end
  end
  private_constant :Uploader
end
