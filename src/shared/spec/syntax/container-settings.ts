/** Small settings of a container: ulimits, health checks, placement preferences, generic resources. */
import type { ContainerSpecUlimit } from '../../wire/gen/specs.ts';
import { GenericResource, type PlacementPreference } from '../../wire/gen/types.ts';
import { descriptorOf } from '../../model/placement/preferences.ts';
import { notA, SyntaxProblem } from './problem.ts';

/** `nofile=1024:2048`, or one number for both. */
export function ulimitOf(text: string): ContainerSpecUlimit {
  const [, name, soft = '', hard = soft] = /^([a-z]+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  if (name === undefined) throw notA(text, 'a ulimit', 'nofile=1024:2048');
  return ulimit(name, Number(soft), Number(hard));
}

/** A hard limit of -1 is none. */
export function ulimit(name: string, soft: number, hard: number): ContainerSpecUlimit {
  if (!/^[a-z]+$/.test(name)) throw notA(name, 'a ulimit', 'nofile');
  if (hard === -1 || soft <= hard) return { name, soft, hard };
  throw new SyntaxProblem(`the soft ulimit of ${name}, ${soft}, exceeds the hard limit, ${hard}`);
}

/** `spread=node.labels.zone`, `affinity=node.labels.disk==ssd` or `pack`. */
export function preferenceOf(text: string): PlacementPreference {
  const spreadDescriptor = descriptorOf(text);
  if (spreadDescriptor === undefined) {
    const example = text.startsWith('affinity')
      ? 'affinity=node.labels.disk==ssd'
      : 'spread=node.labels.zone';
    throw notA(text, 'a placement preference', example);
  }
  return { preference: { case: 'spread', value: { spreadDescriptor } } };
}

/** `gpu=2`, a number of a kind, as a task asks for it. */
export function reservedResourceOf(text: string): GenericResource {
  const match = /^([A-Za-z0-9_.-]+)=(\d{1,15})$/.exec(text);
  if (match === null) throw notA(text, 'a generic resource', 'gpu=2');
  return reservedResource(match[1] ?? '', Number(match[2]));
}

export function reservedResource(kind: string, value: number): GenericResource {
  if (!/^[A-Za-z0-9_.-]+$/.test(kind)) throw notA(kind, 'a kind of generic resource', 'gpu');
  return GenericResource.create({
    resource: { case: 'discreteResourceSpec', value: { kind, value } },
  });
}

/** `gpu=2,ssd=a,ssd=b`: one number, or the names of all there are, of each kind, as a node offers them. */
export function offeredResourcesOf(text: string): readonly GenericResource[] {
  const offered = new Map<string, string[]>();
  const resources = text.split(',').map((item) => {
    const match = /^([A-Za-z0-9_.-]+)=([A-Za-z0-9_.:/-]+)$/.exec(item.trim());
    if (match === null) throw notA(item, 'a generic resource', 'gpu=2 or gpu=uuid-1,gpu=uuid-2');
    const [, kind = '', value = ''] = match;
    offered.set(kind, [...(offered.get(kind) ?? []), value]);
    if (isNumber(value)) return reservedResourceOf(item.trim());
    const named = { kind, value };
    return GenericResource.create({ resource: { case: 'namedResourceSpec', value: named } });
  });
  for (const [kind, values] of offered) {
    if (values.length === new Set(values).size && !(values.length > 1 && values.some(isNumber))) {
      continue;
    }
    throw new SyntaxProblem(
      `"${text}" lists ${kind} more than once; use one count, e.g. ${kind}=2, or a name for each resource`,
    );
  }
  return resources;
}

const isNumber = (value: string): boolean => /^[-+]?\d+$/.test(value);

/** `host:ip` as the line of `/etc/hosts` that the spec keeps. */
export function hostOf(text: string): string {
  const colon = text.indexOf(':');
  const [host, address] = [text.slice(0, Math.max(0, colon)), text.slice(colon + 1)];
  if (host === '' || address === '') throw notA(text, 'a host', 'db:10.0.0.5');
  // Docker Engine rejects an IPv6 address in brackets.
  return `${address.replace(/^\[(.+)\]$/, '$1')} ${host}`;
}

/** Capability names as the kernel has them: upper case, with `CAP_` in front; `ALL` stands alone. */
export function capabilityOf(text: string): string {
  const name = text.toUpperCase();
  if (!/^[A-Z_]+$/.test(name)) throw notA(text, 'a capability', 'NET_ADMIN');
  return name === 'ALL' || name.startsWith('CAP_') ? name : `CAP_${name}`;
}

/** The lines of an environment file; a name alone takes its value from `environment`. */
export function environmentFileOf(
  text: string,
  environment: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  return text
    .split(/\r?\n/)
    .map((line) => line.trimStart())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .flatMap((line) => environmentOf(line, environment));
}

/** `NAME=VALUE`; a name alone takes its value from `environment`, and is left out when it has none. */
export function environmentOf(
  text: string,
  environment: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  const name = text.split('=', 1)[0] ?? '';
  if (name === '' || /\s/.test(name)) {
    throw new SyntaxProblem(`"${text}" is not an environment variable; use NAME=VALUE`);
  }
  if (text.includes('=')) return [text];
  const value = Object.hasOwn(environment, name) ? environment[name] : undefined;
  return value === undefined ? [] : [`${name}=${value}`];
}
