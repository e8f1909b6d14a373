/** Recognizes the data of databases, which a run on this machine has left in a directory (REM13). */
import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { posix } from 'node:path';

/** A data directory, by the name of a file or a directory in it. */
const NAMES: readonly (readonly [RegExp, string])[] = [
  [/^PG_VERSION$/, 'Postgres'],
  [/^(?:ibdata1|ib_logfile0|mysql\.ibd|aria_log_control)$/, 'MySQL or MariaDB'],
  [/^(?:WiredTiger|mongod\.lock)$/, 'MongoDB'],
  [/^appendonly\.aof\.manifest$/, 'Redis'],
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
];

/** A database in one file, by its name. */
const FILES: typeof NAMES = [
  [/^(?:dump\.rdb|appendonly\.aof)$/, 'Redis'],
  [/\.mv\.db$/, 'H2'],
];

/** Beside another database, a journal would damage it. */
const JOURNAL = /(?:-wal|-shm|-journal|\.wal)$/;

const HEADER_BYTES = 20;

/** By the bytes at an offset of a file. */
const HEADERS: readonly (readonly [offset: number, bytes: Buffer, program: string])[] = [
  [0, Buffer.from('SQLite format 3\0'), 'SQLite'],
  [0, Buffer.from('REDIS00'), 'Redis'],
  [8, Buffer.from('DUCK@\0'), 'DuckDB'],
  [16, Buffer.from([0xed, 0xda, 0x0c, 0xed]), 'Bolt'],
];

const programByName = (names: typeof NAMES, paths: readonly string[]): string | undefined =>
  names.find(([pattern]) => paths.some((path) => pattern.test(posix.basename(path))))?.[1];

/** A proxy keeps its certificates in such a file. */
export const isStateName = (path: string): boolean => /^acme.*\.json$/.test(posix.basename(path));

/** @param paths of the directory's entries */
export const programOfDirectory = (paths: readonly string[]): string | undefined =>
  programByName(NAMES, paths);

export function programOfFile(path: string): string | undefined {
  const database = path.replace(JOURNAL, '');
  if (statSync(database, { throwIfNoEntry: false })?.isFile() !== true) return undefined;
  const header = Buffer.alloc(HEADER_BYTES);
  const descriptor = openSync(database, 'r');
  try {
    readSync(descriptor, header);
  } finally {
    closeSync(descriptor);
  }
  const found = HEADERS.find(([at, bytes]) => bytes.equals(header.subarray(at, at + bytes.length)));
  return found?.[2] ?? programByName(FILES, [path]);
}
