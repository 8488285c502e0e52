// A self-signed certificate for 127.0.0.1. Its temporary files are removed on destruction.
#pragma once

#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <cstdio>
#include <filesystem>
#include <memory>
#include <string>

#include "net/certificate_tls.hpp"

namespace kvcluster::net {

class SelfSignedCertificate {
 public:
  SelfSignedCertificate() {
    std::string directory = (std::filesystem::temp_directory_path() / "kv-certificate-XXXXXX");
    EXPECT_NE(::mkdtemp(directory.data()), nullptr);
    directory_ = directory;
    files_ = {directory_ / "cert.pem", directory_ / "key.pem", {}};
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(EVP_EC_gen("P-256"),
                                                                  &EVP_PKEY_free);
    const std::unique_ptr<X509, decltype(&X509_free)> cert(X509_new(), &X509_free);
    X509_set_version(cert.get(), X509_VERSION_3);
    X509_gmtime_adj(X509_getm_notBefore(cert.get()), -60);
    X509_gmtime_adj(X509_getm_notAfter(cert.get()), 86'400);
    X509_NAME* const name = X509_NAME_new();
    X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC,
                               reinterpret_cast<const unsigned char*>("node"), -1, -1, 0);
    X509_set_subject_name(cert.get(), name);
    X509_set_issuer_name(cert.get(), name);
    X509_NAME_free(name);
    X509_set_pubkey(cert.get(), key.get());
    X509_EXTENSION* const host =
        X509V3_EXT_conf_nid(nullptr, nullptr, NID_subject_alt_name, "IP:127.0.0.1");
    X509_add_ext(cert.get(), host, -1);
    X509_EXTENSION_free(host);
    EXPECT_GT(X509_sign(cert.get(), key.get(), EVP_sha256()), 0);
    write(files_.certificate, [&](std::FILE* out) { return PEM_write_X509(out, cert.get()); });
    write(files_.key, [&](std::FILE* out) {
      return PEM_write_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
    });
    std::filesystem::permissions(files_.key, std::filesystem::perms::owner_read);
  }
  ~SelfSignedCertificate() { std::filesystem::remove_all(directory_); }
  SelfSignedCertificate(const SelfSignedCertificate&) = delete;
  SelfSignedCertificate& operator=(const SelfSignedCertificate&) = delete;

  [[nodiscard]] std::shared_ptr<const ServerTls> server_tls() const {
    return ServerTls::load(files_, false).value();
  }
  [[nodiscard]] std::shared_ptr<const ClientTls> client_tls() const {
    return ClientTls::load({.certificate = {}, .key = {}, .ca = files_.certificate}).value();
  }

 private:
  template <typename Write>
  static void write(const std::string& path, const Write& write_pem) {
    const std::unique_ptr<std::FILE, decltype(&std::fclose)> file(std::fopen(path.c_str(), "w"),
                                                                  &std::fclose);
    EXPECT_EQ(write_pem(file.get()), 1);
  }

  std::filesystem::path directory_;
  CertificateFiles files_;
};

}  // namespace kvcluster::net
