//! The agent's proxy is transparent to clients. Its overhead is measured by `make bench`.

use mysql_async::prelude::Queryable as _;

use crate::support::Cluster;

/// From an empty value to one that spans many TLS records and copy buffers.
const LENGTHS: [usize; 5] = [0, 1, 16_384, 70_000, 1_000_000];
const ROUNDS: usize = 2000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_and_results_pass_through_the_proxy_unchanged() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut direct = cluster.admin("m1").await;
    let mut through = cluster.port("m1", 1).await.app().await.unwrap();
    for length in LENGTHS {
        let value: String = ('a'..='z').cycle().take(length).collect();
        let sql = format!("SELECT '{value}' AS value");
        for connection in [&mut direct, &mut through] {
            let rows: Vec<String> = connection.query(&sql).await.unwrap();
            assert!(rows == [value.as_str()], "a value of {length} bytes was changed");
        }
    }
    for round in 0..ROUNDS {
        let rows: Vec<usize> = through.query(format!("SELECT {round}")).await.unwrap();
        assert_eq!(rows, [round]);
    }
}
