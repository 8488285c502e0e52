// Bindings for the settings of an in-process node (settings/setting_table.hpp).
#include <pybind11/native_enum.h>

#include "bindings.hpp"
#include "setting_class.hpp"

namespace kvcluster::python {

using settings::FollowerMode;
using settings::LogFormat;
using settings::PeerAddress;
using settings::TlsAuthClients;
using settings::TlsUse;

void register_node_options(py::module_& module) {
  py::native_enum<FollowerMode>(module, "FollowerMode", "enum.Enum",
                                "How a follower handles data commands.")
      .value("PROXY", FollowerMode::kProxy)
      .value("REJECT", FollowerMode::kReject)
      .finalize();
  py::native_enum<TlsUse>(module, "TlsUse", "enum.Enum", "Whether clients must use TLS.")
      .value("REQUIRED", TlsUse::kRequired)
      .value("OPTIONAL", TlsUse::kOptional)
      .finalize();
  py::native_enum<TlsAuthClients>(module, "TlsAuthClients", "enum.Enum",
                                  "Whether clients must present a certificate.")
      .value("YES", TlsAuthClients::kYes)
      .value("OPTIONAL", TlsAuthClients::kOptional)
      .value("NO", TlsAuthClients::kNo)
      .finalize();
  py::native_enum<LogFormat>(module, "LogFormat", "enum.Enum", "Format of log lines.")
      .value("TEXT", LogFormat::kText)
      .value("JSON", LogFormat::kJson)
      .finalize();
  value_class(module, "PeerAddress", "Address at which a member accepts peer connections.",
              required("id", &PeerAddress::id, "Node ID, at least 1."),
              required("host", &PeerAddress::host, "Host name or IP address."),
              required("port", &PeerAddress::port, "TCP port, 1 to 65535."));
  setting_class<settings::ClientLimits>(
      module, "ClientLimits",
      "Limits on client connections. Times are in microseconds, sizes in bytes.");
  setting_class<settings::NodeOptions, 2>(
      module, "NodeOptions", "Node settings. Times are in microseconds, sizes in bytes.");
  // Read-only, because a file without its password would leave the node unauthenticated.
  py::class_<settings::NodeOptions>(py::type::of<settings::NodeOptions>())
      .def_readonly("password_file", &settings::NodeOptions::password_file,
                    "File that kvstore reloads the password from. Empty for an in-process node.")
      .def_readonly("given_settings", &settings::NodeOptions::given_settings,
                    "Names of the settings that kvstore was given. Empty for an in-process node.");
}

}  // namespace kvcluster::python
