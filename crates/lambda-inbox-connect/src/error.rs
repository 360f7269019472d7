//! Connection errors. Their messages explain how to fix the problem.

use std::error::Error;

/// The error for a failed connection attempt. Its messages never contain a password or a token.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The connection attempt timed out.
    #[error(
        "{address} did not answer in time; check that the function's subnets and security group \
         reach the database, and that it is running (a paused Aurora Serverless database takes 15 \
         seconds or more to resume)"
    )]
    NoAnswer {
        /// The server's host and port.
        address: String,
    },
    /// The database cannot be reached.
    #[error(
        "{address} cannot be reached; check the host name and port, and that the function's \
         subnets and security group reach the database"
    )]
    Unreachable {
        /// The server's host and port.
        address: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// The certificate is signed by an unknown authority.
    #[error(
        "the certificate of {host} is signed by an unknown authority; for RDS, download AWS's CA \
         bundle (global-bundle.pem), ship it with the function and set LAMBDA_INBOX_DB_CA to its \
         path, or build with the feature rds-ca-bundle"
    )]
    UnknownIssuer {
        /// The server's host name.
        host: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// The certificate does not match the host name.
    #[error(
        "the certificate of {host} was issued for another name; connect to the RDS endpoint, not \
         to an alias or an IP address, or put the certificate's name in DATABASE_URL and add \
         hostaddr=IP; with a CA file, even verify-ca checks the name, so to skip verification, use \
         sslmode=require"
    )]
    OtherName {
        /// The server's host name.
        host: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// The certificate cannot be used for another reason.
    #[error("the certificate of {host} {}", certificate_problem(source))]
    Certificate {
        /// The server's host name.
        host: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// The connection cannot be encrypted.
    #[error(
        "no TLS with {host}: negotiation failed; enable TLS on the server, or set \
         LAMBDA_INBOX_DB_TLS or sslmode to disable if you trust the network"
    )]
    NoTls {
        /// The server's host name.
        host: String,
        /// The driver's error.
        source: sqlx::Error,
    },
    /// A pooler rejected the client's startup options.
    #[error(
        "the server refuses options at start-up, as RDS Proxy and PgBouncer do; set \
         LAMBDA_INBOX_DB_POOLED=on, and remove any options in DATABASE_URL or PGOPTIONS"
    )]
    StartUpRefused {
        /// The server's error.
        source: sqlx::Error,
    },
    /// AWS Secrets Manager cannot be reached.
    #[error(
        "Secrets Manager at {endpoint} did not answer; a function in a private subnet needs a VPC \
         endpoint for secretsmanager (or a NAT gateway), and security groups that allow traffic to \
         it on port 443"
    )]
    SecretsManagerUnreachable {
        /// The URL of the endpoint.
        endpoint: String,
        /// The client's error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// AWS Secrets Manager refused to return the secret.
    #[error(
        "Secrets Manager refused to return the secret {arn}; grant the function's role \
         secretsmanager:GetSecretValue on it and kms:Decrypt on its key, and check that it exists"
    )]
    SecretRefused {
        /// The secret's ARN.
        arn: String,
        /// The error from Secrets Manager.
        source: Box<dyn Error + Send + Sync>,
    },
    /// AWS Secrets Manager failed, or throttled the request.
    #[error(
        "Secrets Manager is temporarily unable to return the secret {arn}; the request is retried \
         with the next batch"
    )]
    SecretsManagerFailed {
        /// The secret's ARN.
        arn: String,
        /// The error from Secrets Manager.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The secret is not a JSON object with a password.
    #[error(
        "there is no JSON object with a password in the secret {arn}; use the format \
         {{\"username\":\"app\",\"password\":\"...\"}}"
    )]
    SecretMalformed {
        /// The secret's ARN.
        arn: String,
    },
    /// A setting is in neither the environment nor the secret.
    #[error(
        "a setting is missing: neither {variable} nor the secret {arn} contains it; \
         set the variable"
    )]
    SecretIncomplete {
        /// The variable to set.
        variable: &'static str,
        /// The secret's ARN.
        arn: String,
    },
    /// The secret's user differs from the user that is set in the environment.
    #[error(
        "LAMBDA_INBOX_DB_USER is {expected:?}, but the secret {arn} is for {found:?}; unset the \
         variable, or use the matching secret"
    )]
    SecretOfAnotherUser {
        /// The user in the variable.
        expected: String,
        /// The user in the secret.
        found: String,
        /// The secret's ARN.
        arn: String,
    },
    /// There are no AWS credentials to sign requests with.
    #[error(
        "no AWS credentials; check the function's role, or AWS_ACCESS_KEY_ID and the related variables"
    )]
    NoCredentials {
        /// The error from the credential providers.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The IAM token could not be signed.
    #[error("the IAM token could not be signed; check LAMBDA_INBOX_DB_HOST, _USER and _REGION")]
    Signing {
        /// The signer's error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The database rejected this user's IAM token.
    #[error(
        "IAM authentication failed for {user}; run GRANT rds_iam TO {user}, enable IAM \
         authentication on the instance, and grant the function's role rds-db:connect for this \
         user"
    )]
    TokenRefused {
        /// The database user.
        user: String,
        /// The server's error.
        source: sqlx::Error,
    },
    /// Any other error from the server or the driver.
    #[error(transparent)]
    Driver(sqlx::Error),
}

crate::debug_is_text!(ConnectError);

impl ConnectError {
    /// Returns whether the problem is known to need a fix before a retry can succeed. Returns
    /// `false` if it may be temporary, as a rejected password is during a rotation.
    pub fn needs_a_fix(&self) -> bool {
        match self {
            Self::UnknownIssuer { .. }
            | Self::OtherName { .. }
            | Self::Certificate { .. }
            | Self::NoTls { .. }
            | Self::StartUpRefused { .. }
            | Self::SecretRefused { .. }
            | Self::SecretMalformed { .. }
            | Self::SecretIncomplete { .. }
            | Self::SecretOfAnotherUser { .. }
            | Self::Signing { .. } => true,
            Self::NoAnswer { .. }
            | Self::Unreachable { .. }
            | Self::SecretsManagerUnreachable { .. }
            | Self::SecretsManagerFailed { .. }
            | Self::NoCredentials { .. }
            | Self::TokenRefused { .. }
            | Self::Driver(_) => false,
        }
    }

    /// Returns the SQLSTATE, if the error came from the server.
    pub fn sqlstate(&self) -> Option<String> {
        if let Self::Driver(error) = self {
            return sqlstate(error);
        }
        sqlstate(self.source()?.downcast_ref()?)
    }
}

/// Returns the end of the error message for a rejected certificate. It includes advice if rustls
/// cannot parse the certificate, which fails the connection even with `sslmode=require`. For
/// example, Citus generates an X.509 version 1 certificate, but rustls can only parse version 3.
fn certificate_problem(error: &sqlx::Error) -> &'static str {
    if is_rejected_by_openssl(error) {
        return "is not accepted by OpenSSL; if the host name is right, remove sqlx's \
            tls-native-tls feature, which reads only the first certificate in a CA bundle, or \
            set LAMBDA_INBOX_DB_CA to a file with only the server's CA certificate";
    }
    // Match on the message, because rustls has no error variant for an unsupported version. It
    // wraps webpki's error, whose type it does not export.
    let text = error.to_string();
    if text.contains("UnsupportedCertVersion") || text.contains("BadEncoding") {
        return "cannot be read, even with sslmode=require; install an X.509 version 3 certificate \
            on the server (Citus generates version 1), or set LAMBDA_INBOX_DB_TLS or sslmode to \
            disable, if you trust the network";
    }
    "is not accepted"
}

/// Returns whether OpenSSL rejected the server's certificate. sqlx uses OpenSSL instead of rustls if
/// any crate in the application enables its `tls-native-tls` feature.
pub(crate) fn is_rejected_by_openssl(error: &sqlx::Error) -> bool {
    // Match on the message, because we do not depend on the crate that defines the error's type.
    matches!(error, sqlx::Error::Tls(cause) if cause.to_string().contains("certificate verify failed"))
}

/// Returns the SQLSTATE of an sqlx error, if it came from the server.
pub fn sqlstate(error: &sqlx::Error) -> Option<String> {
    let server_error = error.as_database_error()?;
    server_error.code().map(|code| code.into_owned())
}
