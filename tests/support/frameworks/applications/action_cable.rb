# action_cable.rb NAME URL: Action Cable's server with its Redis adapter. See ../application.js.

require "logger"
require "active_support"
require "active_support/core_ext"
require "action_dispatch"
require "action_cable"

$stdout.sync = true
server = ActionCable.server
server.config.logger = Logger.new(nil)
server.config.cable = { adapter: "redis", url: ARGV[1] }.with_indifferent_access

print "ready #{ActionCable::VERSION::STRING}\n"
$stdin.each_line do |line|
  command, channel, text = line.split
  if command == "subscribe" # as stream_from does it
    server.pubsub.subscribe(channel, ->(json) { print "message #{channel} #{JSON.parse(json)["text"]}\n" },
                            -> { print "subscribed #{channel}\n" })
  else
    begin
      server.broadcast(channel, { text: text })
    rescue Redis::BaseConnectionError => error
      warn error.inspect
    end
  end
end
