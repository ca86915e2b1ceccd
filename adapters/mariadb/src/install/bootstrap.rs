//! The SQL that creates Quorate's accounts and tables, run once with the binlog off.

use super::accounts::{at_localhost, service_accounts};
use crate::own_tables;
use crate::secrets::Secrets;
use crate::sql::literal;

/// The whole script, for the standard input of `mariadbd --bootstrap`. Holds the passwords.
pub(super) fn script(secrets: &Secrets) -> String {
    let mut sql = String::from(
        // Removes `unix_socket` logins: every client of the proxy connects as the agent's operating system user.
        "DELETE FROM mysql.global_priv WHERE User <> 'mariadb.sys';\n\
         DELETE FROM mysql.db;\n\
         DELETE FROM mysql.proxies_priv;\n\
         FLUSH PRIVILEGES;\n",
    );
    let required_accounts = [&secrets.agent, &secrets.replication, &secrets.admin, &secrets.app];
    for account in required_accounts.into_iter().chain(&secrets.router) {
        sql.push_str(&format!(
            "CREATE USER {} IDENTIFIED BY {};\n",
            at_localhost(account),
            literal(account.password.reveal())
        ));
    }
    own_tables::statements().for_each(|statement| sql.push_str(&format!("{statement};\n")));
    for grant in service_accounts(secrets).into_iter().flat_map(|(_, grants)| grants) {
        sql.push_str(&format!("{grant};\n"));
    }
    let admin = at_localhost(&secrets.admin);
    sql.push_str(&format!("GRANT ALL PRIVILEGES ON *.* TO {admin} WITH GRANT OPTION;\n"));
    sql.push_str(&format!("REVOKE READ ONLY ADMIN ON *.* FROM {admin};\n"));
    sql.push_str(&format!(
        "GRANT ALL PRIVILEGES ON app.* TO {};\n",
        at_localhost(&secrets.app)
    ));
    sql
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::Password;

    #[test]
    fn one_statement_a_line_even_with_odd_passwords() {
        let odd = |text: &str| Password::new(text, "test").unwrap();
        let secrets = Secrets::with_passwords(
            odd("it's; 'odd'"),
            odd("back\\slash"),
            odd("plain-enough"),
            odd("x".repeat(20).as_str()),
        )
        .with_router(odd("routers' own"));
        let sql = script(&secrets);
        assert!(sql.contains(r"IDENTIFIED BY 'it\'s; \'odd\''"), "{sql}");
        assert!(sql.contains(r"IDENTIFIED BY 'back\\slash'"), "{sql}");
        assert!(sql.lines().all(|line| line.ends_with(';')), "{sql}");
    }
}
