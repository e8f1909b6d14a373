/** A small real operation with each outside program. A trial rejects unless the result is right. */
import { createHash, randomBytes } from 'node:crypto';
import {
  link,
  mkdir,
  mkdtempDisposable,
  readdir,
  readFile,
  readlink,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runNft } from '../../../../shared/host/nft.ts';
import { run } from '../../../../shared/host/run.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { ProgramName } from '../../../../shared/model/nodes/programs.ts';

const TIMEOUT_MS = 30_000;

/** Resolves with the output. Rejects with the first line of the errors. */
export async function execute(
  program: string,
  args: readonly string[],
  cwd = '/',
): Promise<string> {
  const env = { PATH: process.env['PATH'], TMPDIR: tmpdir(), RESTIC_PASSWORD: 'trial' };
  try {
    return await run(program, args, { env, cwd, timeoutMs: TIMEOUT_MS });
  } catch (cause) {
    throw new Error(whyOf(cause).split('\n')[0], { cause });
  }
}

const scratch = () => mkdtempDisposable(join(tmpdir(), 'skein-trial-'));

const hasContent = (path: string, content: Buffer): Promise<boolean> =>
  readFile(path).then(
    (read) => read.equals(content),
    () => false,
  );

const BLOCK = 8192;

/** Updates an older copy in place: an overwritten block, a zeroed end, links and a deleted file. */
async function tryRsync(): Promise<void> {
  await using directory = await scratch();
  const [from, to] = [join(directory.path, 'from'), join(directory.path, 'to')];
  const before = randomBytes(4 * BLOCK);
  const after = Buffer.from(before)
    .fill(1, 0, BLOCK)
    .fill(0, 3 * BLOCK);
  await Promise.all([mkdir(from), mkdir(to)]);
  await writeFile(join(to, 'file'), before);
  await writeFile(join(to, 'deleted'), '');
  await writeFile(join(from, 'file'), after);
  await link(join(from, 'file'), join(from, 'link'));
  await symlink('file', join(from, 'symlink'));
  const flags = ['-aHAX', '--numeric-ids', '--delete', '--ignore-times', '--inplace'];
  await execute('rsync', [...flags, '--no-whole-file', `${from}/`, `${to}/`]);
  const isEqual =
    (await readdir(to)).toSorted().join() === 'file,link,symlink' &&
    (await hasContent(join(to, 'file'), after)) &&
    (await stat(join(to, 'file'))).nlink === 2 &&
    (await readlink(join(to, 'symlink'))) === 'file';
  if (!isEqual) throw new Error('its copy differs from the original');
}

/**
 * An empty repository of format 2, with the password "trial" and the cheapest key derivation. With one from
 * `restic init`, each command would take half a second of CPU time and 60 MiB to derive the key.
 */
const REPOSITORY = {
  config:
    'TSPNRIGHMFqBM3t3YWXe4Tye1XjaVTP/UDtS42LsXbq8hSrC2sHmFOBPz8Squ7hY0zscqLvZo+DhFKVF0yt3HjdxDDTKy9QvNKvRmIaUQJFRVc3o3JRkU+Nk6JjA9c/1zjp+Q3vgiaqIqGUln9lci1VIvibHG++tludT8ah+xnoTujX0Pnu5S/+tLeuusrpszOxLgmIJMbG3STs=',
  key: JSON.stringify({
    kdf: 'scrypt',
    N: 2,
    r: 1,
    p: 1,
    salt: '1ZmysujvDtGZdGdArYN/BaHQUivZdncjEOwZ5ERY67dWfXPtXxDkbC6Ue9c5hc+UANstIJsiIno6+DvVtybudg==',
    data: 'aXM4PDli7WHAcbl3JUDj2h6nzFBatniVP4DVn5BGGwQ1MmUq2PC6NiIarYVNhL0fPZBaXBgNCE9BCF6dESPhDxDHH9HL7lu0OE5WTINOd5U1KGCv93N5NTqaEy8yg6UIl2euN1Sue9kwc2umf7X20M/mnzkX/CUrCBWJipWV9seMDSizdoFK4bV6o1RSELnW3ihXy1XsSvVpo1Z/VyHTwA==',
  }),
};

async function tryRestic(): Promise<void> {
  await using directory = await scratch();
  const { path } = directory;
  const content = randomBytes(BLOCK);
  const keyId = createHash('sha256').update(REPOSITORY.key).digest('hex');
  await mkdir(join(path, 'repository/keys'), { recursive: true });
  await writeFile(join(path, 'repository/config'), REPOSITORY.config, 'base64');
  await writeFile(join(path, 'repository/keys', keyId), REPOSITORY.key);
  await mkdir(join(path, 'data'));
  await writeFile(join(path, 'data/kept.log'), content);
  await writeFile(join(path, 'data/other.log'), '');
  const restic = (...args: readonly string[]): Promise<string> =>
    execute('restic', ['--no-cache', '--repo=repository', ...args], path);
  await restic('backup', '--exclude=*.log', '--exclude=!kept.log', 'data');
  await restic('restore', '--no-lock', '--target=restored', 'latest');
  const isEqual =
    (await hasContent(join(path, 'restored/data/kept.log'), content)) &&
    (await readdir(join(path, 'restored/data'))).length === 1;
  if (!isEqual) throw new Error('the restored files differ from the original');
}

/** The table's chain has no hook, so no packet passes through it. */
async function tryNft(): Promise<void> {
  const table = ['inet', `skein_trial_${randomBytes(6).toString('hex')}`];
  await runNft(
    ['-f', '-'],
    `table ${table.join(' ')} {\nchain trial { udp dport 7947 drop; }\n}\n`,
  );
  try {
    const listed = await runNft(['list', 'table', ...table]);
    if (!listed.includes('dport 7947 drop')) throw new Error('its rule is not in the kernel');
  } finally {
    await runNft(['delete', 'table', ...table]);
  }
}

export const TRIALS: Readonly<Record<ProgramName, () => Promise<void>>> = {
  rsync: tryRsync,
  restic: tryRestic,
  nft: tryNft,
};
