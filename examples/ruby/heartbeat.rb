# A worker that renews its lock with heartbeats instead of reading a stream.
# If the worker hangs or crashes, the lock ends shortly before its TTL.
#
#   ruby heartbeat.rb KEY [STEPS]
require 'erb'
require 'json'
require 'net/http'

BASE = URI(ENV.fetch('LOCKSIDECAR_URL', 'http://localhost:5625'))
TTL = 6 # seconds; a step of work must take less than a third of it

# Sends a request and returns the status code and the decoded body.
def call(method, path, parameters)
  request = Net::HTTP.const_get(method).new(path)
  request.set_form_data(parameters)
  # The read timeout must be at least 10 s longer than the wait for the lock.
  response = Net::HTTP.start(BASE.host, BASE.port, read_timeout: 70) { |http| http.request(request) }
  [response.code.to_i, response.body.to_s.empty? ? nil : JSON.parse(response.body)]
end

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

def exit_with(code, message)
  puts message
  exit code
end

$stdout.sync = true
path = "/locks/#{ERB::Util.url_encode(ARGV[0])}"
steps = Integer(ARGV[1] || 1000)

status, grant = call(:Post, path, renew: false, ttl: "#{TTL}s", wait: '1m')
exit_with(75, "not acquired: #{grant['code']}") unless status == 201
identity = { fencing_token: grant['fencing_token'] }
puts "held #{grant['fencing_token']}"

last_heartbeat = now
steps.times do
  sleep 0.05 # one step of work
  next if now - last_heartbeat < TTL / 3.0

  # A 503 extends nothing, so do no more work until a heartbeat succeeds.
  loop do
    last_heartbeat = now
    status, = call(:Patch, path, identity)
    break unless status == 503

    sleep 0.5
  end
  exit_with(76, 'lost') unless status == 200
end

# A 503 means that the store has not confirmed the release yet.
60.times do
  status, = call(:Delete, path, identity)
  break unless status == 503

  sleep 0.5
end
exit_with(76, 'lost') unless status == 204
puts 'done'
