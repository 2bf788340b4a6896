//! Logins that another service checks: LDAP, JWT and HTTP.
