/** Items of a service's lists that a file writes as keys with values. All throw SyntaxProblem. */
import { conditionOf, type Need } from '../model/depends-on.ts';
import { NO_PORT_OPTIONS } from '../model/networks/port-options.ts';
import type { ContainerSpecUlimit } from '../wire/gen/specs.ts';
import {
  Mount,
  NetworkAttachmentConfig,
  type PlacementPreference,
  PortConfig,
} from '../wire/gen/types.ts';
import type { Pair } from '../spec/lists.ts';
import { ulimit } from '../spec/syntax/container-settings.ts';
import {
  mountFlaw,
  mountTypeFor,
  mountTypeOf,
  propagationOf,
  recursionOf,
  tmpfsModeOf,
} from '../spec/syntax/mounts.ts';
import { PORT_PARTS, type Publication } from '../spec/syntax/ports.ts';
import { notA, SyntaxProblem } from '../spec/syntax/problem.ts';
import { bytesOf } from '../spec/syntax/quantities.ts';
import { modeOf, type Reference } from '../spec/syntax/references.ts';
import type { AttachmentKeys, MountKeys, PortKeys, ReferenceKeys, UlimitShape } from './schema.ts';
import type { Names } from './source/shapes.ts';

const ifGiven = <T>(text: string | undefined, read: (text: string) => T): T | undefined =>
  text === undefined ? undefined : read(text);

/** A message that says nothing is left out, as Docker's client leaves it out. */
const ifAny = <T extends object>(parts: T): T | undefined =>
  Object.values(parts).some((part) => part !== undefined) ? parts : undefined;

const recordOf = (names: Names<string> = new Map()): Record<string, string> | undefined =>
  ifAny(Object.fromEntries([...names].map(([name, value = '']) => pairFrom(name, value))));

export function pairFrom(name: string, value: string): Pair {
  if (name === '') throw new SyntaxProblem('a value has no name; use NAME: VALUE');
  if (!name.includes('=')) return [name, value];
  throw new SyntaxProblem(`"${name}" has a value after "=" and another after ":"`);
}

export function variableFrom(name: string, value: string): string {
  if (/\s/.test(name)) throw notA(name, 'the name of an environment variable', 'DB_HOST');
  return pairFrom(name, value).join('=');
}

export function portFrom(keys: PortKeys): Publication {
  const port = PortConfig.create({
    name: keys.name,
    targetPort: ifGiven(keys.target, PORT_PARTS.target),
    publishedPort: ifGiven(keys.published, PORT_PARTS.published),
    protocol: ifGiven(keys.protocol, PORT_PARTS.protocol),
    publishMode: ifGiven(keys.mode, PORT_PARTS.mode),
  });
  const options = {
    ...NO_PORT_OPTIONS,
    address: ifGiven(keys.host_ip, PORT_PARTS.address) ?? '',
    localFirst: ifGiven(keys.balance, PORT_PARTS.isLocalFirst) ?? false,
    holdSeconds: ifGiven(keys.hold, PORT_PARTS.holdSeconds) ?? NO_PORT_OPTIONS.holdSeconds,
    proxyProtocol: keys.proxy_protocol ?? false,
  };
  if (options.address !== '' && port.publishedPort === 0) {
    throw new SyntaxProblem('"host_ip" requires a published port, such as published: 8080');
  }
  return { port, options };
}

export function mountFrom(keys: MountKeys): Mount {
  const { source = '', target, read_only: readonly, nocopy, subpath } = keys;
  const driverConfig = ifAny({ name: keys.driver, options: recordOf(keys.driver_opts) });
  const bind = ifAny({
    propagation: ifGiven(keys.propagation, propagationOf),
    createmountpoint: keys.create_host_path === true || undefined,
  });
  const mount = Mount.create({
    type: ifGiven(keys.type, mountTypeOf) ?? mountTypeFor(source),
    source,
    target,
    readonly,
    bindOptions: keys.recursive === undefined ? bind : { ...bind, ...recursionOf(keys.recursive) },
    volumeOptions: ifAny({ nocopy, subpath, driverConfig, labels: recordOf(keys.labels) }),
    tmpfsOptions: ifAny({
      sizeBytes: ifGiven(keys.size, bytesOf),
      mode: ifGiven(keys.mode, tmpfsModeOf),
    }),
  });
  const flaw = mountFlaw(mount);
  if (flaw !== undefined) throw new SyntaxProblem(`this mount ${flaw}`);
  return mount;
}

export function referenceFrom({ source = '', target, uid, gid, mode }: ReferenceKeys): Reference {
  if (source === '') throw new SyntaxProblem('"source" is missing');
  return { source, file: { name: target, uid, gid, mode: ifGiven(mode, modeOf) } };
}

export const attachmentFrom = (network: string, keys: AttachmentKeys): NetworkAttachmentConfig =>
  NetworkAttachmentConfig.create({
    target: network,
    aliases: keys.aliases?.filter((alias) => alias !== undefined),
    driverAttachmentOpts: recordOf(keys.driver_opts),
  });

/** One number for both, `SOFT:HARD`, or each under its key. */
export function ulimitFrom(name: string, limit: UlimitShape): ContainerSpecUlimit {
  const [soft = '0', hard = soft] =
    typeof limit === 'string' ? limit.split(/:(.*)/s) : [limit.soft, limit.hard];
  return ulimit(name, limitOf(soft), limitOf(hard));
}

function limitOf(text: string): number {
  if (!/^-?\d+$/.test(text)) throw notA(text, 'a ulimit', '1024, or -1 for unlimited');
  return Number(text);
}

export function needFrom(name: string, word = 'started'): Need {
  const condition = conditionOf(word);
  if (condition !== undefined) return { name, condition };
  throw new SyntaxProblem(
    `"${word}" is not a dependency condition; ` +
      'use service_started, service_healthy or service_completed_successfully',
  );
}

export function spreadOver(label: string): PlacementPreference {
  if (label === '') throw notA(label, 'a label to spread over', 'node.labels.zone');
  return { preference: { case: 'spread', value: { spreadDescriptor: label } } };
}
