/** The systemd unit that mounts the pool before Docker starts containers. It stays when Skein is uninstalled. */
import { existsSync } from 'node:fs';
import { realpath, rm } from 'node:fs/promises';
import { ifExists, readText, writeFileAtomic } from '../files.ts';
import { runTool } from './btrfs.ts';
import type { PoolConfig } from './config.ts';
import { scriptFileOf } from './mount.ts';

const UNIT = 'skein-pool.service';
const UNIT_FILE = `/etc/systemd/system/${UNIT}`;

const quoted = (path: string): string =>
  `"${path.replaceAll(/["\\]/g, String.raw`\$&`).replaceAll('%', '%%')}"`;

const escaped = (name: string): string => name.replaceAll('-', String.raw`\x2d`);

/** Docker only wants it: without the pool, all other containers still start. */
export function unitText(dockerRoot: string, { kind, source, uuid }: PoolConfig): string {
  const paths = kind === 'directory' ? [dockerRoot, source] : [dockerRoot];
  const device = `dev-disk-${escaped('by-uuid')}-${escaped(uuid ?? '')}.device`;
  return `[Unit]
Description=Skein volume pool
RequiresMountsFor=${paths.map(quoted).join(' ')}
${uuid === undefined ? '' : `Wants=${device}\nAfter=${device}\n`}Before=docker.service

[Service]
Type=oneshot
TimeoutStartSec=10min
ExecStart=:/bin/sh ${quoted(scriptFileOf(dockerRoot))}

[Install]
WantedBy=docker.service
`;
}

/** Whether the engine is the one that systemd starts. */
const isSystemEngine = async (engineSocket: string): Promise<boolean> =>
  existsSync('/run/systemd/system') &&
  (await ifExists(realpath(engineSocket))) === '/run/docker.sock';

/** Makes the unit match the configuration, or removes it. Without systemd, only the node mounts the pool. */
export async function updateUnit(
  engineSocket: string,
  dockerRoot: string,
  config: PoolConfig | undefined,
): Promise<void> {
  if (!(await isSystemEngine(engineSocket))) return;
  if (config !== undefined) {
    const text = unitText(dockerRoot, config);
    if (text !== (await readText(UNIT_FILE)))
      await writeFileAtomic(UNIT_FILE, text, { mode: 0o644 });
    else if (existsSync(`/etc/systemd/system/docker.service.wants/${UNIT}`)) return;
    await runTool('systemctl', ['enable', '--quiet', UNIT]);
  } else if (existsSync(UNIT_FILE)) {
    await runTool('systemctl', ['disable', '--quiet', UNIT]);
    await rm(UNIT_FILE, { force: true });
    await runTool('systemctl', ['daemon-reload']);
  }
}
