#include "kvproxy/client_source.hpp"

#include <asio/post.hpp>
#include <utility>

#include "net/ip_address.hpp"

namespace kvcluster::kvproxy {

namespace ip = asio::ip;

ip::address effective_address(ip::address address) {
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    address = make_address_v4(ip::v4_mapped, address.to_v6());
  if (!address.is_unspecified()) return address;
  return address.is_v4() ? ip::address(ip::address_v4::loopback()) : ip::address_v6::loopback();
}

Result<Source> choose_source(const ip::tcp::socket& client, const ip::address& node) {
  if (!node.is_loopback()) return Source();
  std::error_code error;
  const ip::address own = effective_address(client.local_endpoint(error).address());
  const ip::address remote = effective_address(client.remote_endpoint(error).address());
  if ((error ? own : remote).is_loopback()) return Source();  // A reset hides the remote address.
  const bool is_link_local = own.is_v6() && own.to_v6().is_link_local();
  if (own.is_v4() == node.is_v4() && !own.is_loopback() && !is_link_local) return Source(own);
  if (node.is_v4()) return Source(ip::make_address(net::kRemoteClientSource));
  return fail(ErrorCode::kInvalidArgument,
              "its node at ::1 could not tell that it is remote. Give --nodes another address of "
              "that node, such as 127.0.0.1");
}

void connect_from(const Source& source, ip::tcp::socket& socket, const ip::tcp::endpoint& node,
                  std::function<void(const std::error_code&)> done) {
  std::error_code error;
  if (source) socket.open(node.protocol(), error);
  if (source && !error) socket.bind({*source, 0}, error);
  if (error) return asio::post(socket.get_executor(), std::bind_front(std::move(done), error));
  socket.async_connect(node, std::move(done));
}

}  // namespace kvcluster::kvproxy
