/** Recognizes the data of databases, which a run on this machine has left in a directory (REM13). */

/** By the name of a file or a directory in the data. */
const NAMES: readonly (readonly [RegExp, string])[] = [
  [/^PG_VERSION$/, 'Postgres'],
  [/^(?:ibdata1|ib_logfile0|mysql\.ibd|aria_log_control)$/, 'MySQL or MariaDB'],
  [/^(?:WiredTiger|mongod\.lock)$/, 'MongoDB'],
  [/^(?:dump\.rdb|appendonly\.aof|appendonlydir)$/, 'Redis'],
  [/^MANIFEST-\d{6}$/, 'LevelDB or RocksDB'],
  [/^(?:KEYREGISTRY|\d{6}\.vlog)$/, 'Badger'],
  [/^data\.mdb$/, 'LMDB'],
  [/^(?:node\.lock|segments_[\da-z]{1,4})$/, 'Elasticsearch or Lucene'],
  [/^chunks_head$/, 'Prometheus'],
  [/^\.minio\.sys$/, 'MinIO'],
  [/^(?:schema\.DAT|nodes_running_at_shutdown)$/, 'RabbitMQ'],
  [/^recovery-point-offset-checkpoint$/, 'Kafka'],
  [/^preprocessed_configs$/, 'ClickHouse'],
  [/^(?:_dbs\.couch|_nodes\.couch)$/, 'CouchDB'],
  [/^CommitLog-\d+-\d+\.log$/, 'Cassandra'],
  [/^neostore$/, 'Neo4j'],
  [/^master\.mdf$/, 'SQL Server'],
  [/\.mv\.db$/, 'H2'],
];

/** By the bytes at an offset of a file. */
const HEADERS: readonly (readonly [offset: number, bytes: Buffer, program: string])[] = [
  [0, Buffer.from('SQLite format 3\0'), 'SQLite'],
  [0, Buffer.from('REDIS00'), 'Redis'],
  [8, Buffer.from('DUCK@\0'), 'DuckDB'],
  [16, Buffer.from([0xed, 0xda, 0x0c, 0xed]), 'Bolt'],
];

export const programByName = (name: string): string | undefined =>
  NAMES.find(([pattern]) => pattern.test(name))?.[1];

export const programByContent = (data: Uint8Array): string | undefined =>
  HEADERS.find(([at, bytes]) => bytes.equals(data.subarray(at, at + bytes.length)))?.[2];
