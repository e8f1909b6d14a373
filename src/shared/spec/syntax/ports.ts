/**
 * Published ports: `8080:80/tcp`, `127.0.0.1:8080:80`, `80`, ranges, or
 * `published=8080,target=80,mode=host`.
 */
import { isIP } from 'node:net';
import {
  NO_PORT_OPTIONS,
  type PortOptions,
  protocolWord,
} from '../../model/networks/port-options.ts';
import { PortConfig, PortConfigProtocol, PortConfigPublishMode } from '../../wire/gen/types.ts';
import { deepEqual } from '../../kit/deep-equal.ts';
import { readFields } from './fields.ts';
import { durationMsOf } from './quantities.ts';
import { booleanOf, integerOf, notA, SyntaxProblem, wordOf } from './problem.ts';

export const PROTOCOLS = {
  tcp: PortConfigProtocol.TCP,
  udp: PortConfigProtocol.UDP,
  sctp: PortConfigProtocol.SCTP,
} as const;
export const PUBLISH_MODES = {
  ingress: PortConfigPublishMode.INGRESS,
  host: PortConfigPublishMode.HOST,
} as const;
const EXAMPLE = '8080:80, 127.0.0.1:8080:80, 53:53/udp or published=8080,target=80,mode=host';
const PORT_MAX = 65_535;

/** A port, with the options that SwarmKit's configuration lacks. */
export type Publication = { readonly port: PortConfig; readonly options: PortOptions };

/** The parser for each part of a port. */
export const PORT_PARTS = {
  target: (text: string) => integerOf(text, 1, PORT_MAX),
  published: (text: string) => integerOf(text, 0, PORT_MAX),
  protocol: (text: string) => wordOf(PROTOCOLS, text.toLowerCase(), 'a protocol'),
  mode: (text: string) => wordOf(PUBLISH_MODES, text, 'a publish mode'),
  address: checkedAddress,
  isLocalFirst: (text: string) =>
    wordOf({ all: false, local: true }, text, 'a load-balancing mode'),
  holdSeconds: (text: string) => Math.ceil(durationMsOf(text) / 1000),
} as const;

type Range = { readonly first: number; readonly count: number };

function rangeOf(text: string, whole: string): Range {
  const match = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(text);
  const first = Number(match?.[1]);
  const last = Number(match?.[2] ?? match?.[1]);
  if (match === null || first < 1 || last < first || last > PORT_MAX) {
    throw notA(whole, 'a published port', EXAMPLE);
  }
  return { first, count: last - first + 1 };
}

/** Parses published ports. A range yields one entry per port. */
export function portsOf(text: string): readonly Publication[] {
  return text.includes('=') ? [longPort(text)] : shortPorts(text);
}

/** Takes `ADDRESS:` or `[ADDRESS]:` off the front. */
function addressOf(text: string): readonly [address: string, rest: string] {
  const match =
    /^(?:\[([^\]]*)\]|([^:]*|[\da-fA-F.]*:[\da-fA-F.]*:[\da-fA-F.:]*)):([^:]*:[^:]*)$/.exec(text);
  const address = match?.[1] ?? match?.[2];
  return match === null || address === undefined
    ? ['', text]
    : [checkedAddress(address, text), match[3] ?? ''];
}

/** @param text of the whole port, where the address is a part of one */
function checkedAddress(address: string, text?: string): string {
  if (isIP(address) === 0) {
    const [given, example] =
      text === undefined ? [address, '127.0.0.1'] : [`${address}" in "${text}`, EXAMPLE];
    throw notA(given, 'a node address', example);
  }
  // Docker's notation for all addresses.
  return address === '0.0.0.0' || address === '::' ? '' : address;
}

/** The label that holds the address names the port by its published number. */
function withNumber(publication: Publication, text: string): Publication {
  const { port, options } = publication;
  if (port.publishedPort !== 0 || options.address === '') return publication;
  throw new SyntaxProblem(
    `"${text}" has an address but no published port; for example: ${options.address}:8080:80`,
  );
}

function shortPorts(text: string): readonly Publication[] {
  const [whole = '', word] = text.split('/', 2);
  const protocol = PORT_PARTS.protocol(word ?? 'tcp');
  const [address, numbers] = addressOf(whole);
  const parts = numbers.split(':');
  if (parts.length > 2) throw notA(text, 'a published port', EXAMPLE);
  const target = rangeOf(parts.at(-1) ?? '', text);
  const isChosen = parts.length === 1 || parts[0] === '' || parts[0] === '0';
  const published = isChosen ? undefined : rangeOf(parts[0] ?? '', text);
  if (published !== undefined && target.count > 1 && published.count !== target.count) {
    throw new SyntaxProblem(
      `"${text}": both port ranges must be the same size, e.g. 8000-8002:80-82`,
    );
  }
  const options = { ...NO_PORT_OPTIONS, address };
  return Array.from({ length: published?.count ?? target.count }, (_, at) => {
    const port = PortConfig.create({
      protocol,
      // Every port of a published range leads to a single target, as with `docker stack deploy`.
      targetPort: target.first + (at % target.count),
      publishedPort: published === undefined ? 0 : published.first + at,
    });
    return withNumber({ port, options }, text);
  });
}

function longPort(text: string): Publication {
  const { port: fields, options } = longFields(text);
  const port = PortConfig.create(fields);
  if (port.targetPort === 0) {
    throw new SyntaxProblem(`"${text}" has no target port; for example: ${EXAMPLE}`);
  }
  return withNumber({ port, options }, text);
}

type Fields = { readonly port: Partial<PortConfig>; readonly options: PortOptions };

/** Only the fields that the text specifies. */
function longFields(text: string): Fields {
  let port: Partial<PortConfig> = {};
  let options = NO_PORT_OPTIONS;
  const address = (value: string): void =>
    void (options = { ...options, address: PORT_PARTS.address(value, text) });
  const published = (value: string): void =>
    void (port = { ...port, publishedPort: PORT_PARTS.published(value) });
  const target = (value: string): void =>
    void (port = { ...port, targetPort: PORT_PARTS.target(value) });
  const proxyProtocol = (value: string): void =>
    void (options = { ...options, proxyProtocol: booleanOf(value) });
  readFields(
    text,
    {
      published,
      target,
      protocol: (value) => void (port = { ...port, protocol: PORT_PARTS.protocol(value) }),
      mode: (value) => void (port = { ...port, publishMode: PORT_PARTS.mode(value) }),
      name: (value) => void (port = { ...port, name: value }),
      address,
      host_ip: address,
      balance: (value) =>
        void (options = { ...options, localFirst: PORT_PARTS.isLocalFirst(value) }),
      hold: (value) => void (options = { ...options, holdSeconds: PORT_PARTS.holdSeconds(value) }),
      'proxy-protocol': proxyProtocol,
      proxy_protocol: proxyProtocol,
    },
    { bare: ['proxy-protocol'], example: EXAMPLE },
  );
  return { port, options };
}

/** Whether the text matches this port: `80` by its target, other forms by every part that they specify. */
export function namesPort(port: PortConfig, text: string): boolean {
  if (text.includes('=')) return deepEqual({ ...port, ...longFields(text).port }, port);
  return shortPorts(text).some(
    ({ port: { publishedPort, targetPort, protocol } }) =>
      targetPort === port.targetPort &&
      protocol === port.protocol &&
      (publishedPort === 0 || publishedPort === port.publishedPort),
  );
}

/** Formats a port: `*:8080->80/tcp`, with `(host)` for host mode. A `count` makes it a range. */
export function portText(port: PortConfig, address = '', count = 1): string {
  const range = (first: number): string =>
    count === 1 ? `${first}` : `${first}-${first + count - 1}`;
  const protocol = protocolWord(port.protocol);
  const host = port.publishMode === PortConfigPublishMode.HOST ? ' (host)' : '';
  const published =
    port.publishedPort === 0 ? '' : `${hostText(address)}:${range(port.publishedPort)}->`;
  return `${published}${range(port.targetPort)}/${protocol}${host}`;
}

function hostText(address: string): string {
  if (address === '') return '*';
  return address.includes(':') ? `[${address}]` : address;
}
