# The Active Record application of TestStacks. stacks_app_test.go describes the requests.
# libpq takes the address and the role from PGHOST and the related variables.
require "active_record"

ActiveRecord::Base.establish_connection(adapter: "postgresql", database: ENV.fetch("PGDATABASE"))

class Item < ActiveRecord::Base
end

def handle(verb, argument)
  id, stock = argument.split
  case verb
  when "read" then return Item.find(id).values_at(:title, :stock).join(" ")
  when "write" then Item.find(id).update!(stock: stock)
  when "execute" then Item.transaction { Item.connection.execute(argument) }
  end
  "done"
end

Item.connection_pool.with_connection { Item.define_attribute_methods } # Rails also loads its models before it serves.
STDOUT.sync = true
puts "Active Record #{ActiveRecord::VERSION::STRING}, pg #{PG::VERSION}"
STDIN.each_line(chomp: true) do |line|
  Thread.new do
    number, verb, argument = line.split(" ", 3)
    result = Item.connection_pool.with_connection { handle(verb, argument) }
    print "#{number} #{result}\n"
  rescue => e
    print "#{number} error: #{e.class} #{e.message.split.join(" ")}\n"
  end
end
