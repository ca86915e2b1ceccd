//! Migration of a running MariaDB server into a tier.
