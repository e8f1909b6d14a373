/**
 * Published ports: `8080:80/tcp`, `127.0.0.1:8080:80`, `80`, ranges, or
 * `published=8080,target=80,mode=host`.
 */
import { isIP } from 'node:net';
import { durationMs } from '../../../shared/model/time.ts';
import {
  NO_PORT_OPTIONS,
  type PortOptions,
  protocolWord,
} from '../../../shared/model/port-options.ts';
import {
  PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../../shared/wire/gen/types.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { readFields } from './fields.ts';
import { durationOf } from './quantities.ts';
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

/** A port, and how it is served beyond what SwarmKit's configuration says. */
export type Publication = { readonly port: PortConfig; readonly options: PortOptions };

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

/** The ports that the text publishes; one of a range each. */
export function portsOf(text: string): readonly Publication[] {
  return text.includes('=') ? [longPort(text)] : shortPorts(text);
}

/** Takes `ADDRESS:` or `[ADDRESS]:` off the front. */
function addressOf(text: string): readonly [address: string, rest: string] {
  const match = /^(?:\[([^\]]*)\]|([^:]*)):([^:]*:[^:]*)$/.exec(text);
  const address = match?.[1] ?? match?.[2];
  return match === null || address === undefined
    ? ['', text]
    : [checkedAddress(address, text), match[3] ?? ''];
}

function checkedAddress(address: string, text: string): string {
  if (isIP(address) === 0) throw notA(`${address}" in "${text}`, 'an address of a node', EXAMPLE);
  // Docker's words for all of them.
  return address === '0.0.0.0' || address === '::' ? '' : address;
}

/** The label that holds the address names the port by its published number. */
function withNumber(publication: Publication, text: string): Publication {
  const { port, options } = publication;
  if (port.publishedPort !== 0 || options.address === '') return publication;
  throw new SyntaxProblem(
    `"${text}" has an address and no port there; write e.g. ${options.address}:8080:80`,
  );
}

function shortPorts(text: string): readonly Publication[] {
  const [whole = '', word] = text.split('/', 2);
  const protocol = wordOf(PROTOCOLS, (word ?? 'tcp').toLowerCase(), 'a protocol');
  const [address, numbers] = addressOf(whole);
  const parts = numbers.split(':');
  if (parts.length > 2) throw notA(text, 'a published port', EXAMPLE);
  const target = rangeOf(parts.at(-1) ?? '', text);
  const isChosen = parts.length === 1 || (parts[0] === '' && address !== '');
  const published = isChosen ? undefined : rangeOf(parts[0] ?? '', text);
  if (published !== undefined && published.count !== target.count) {
    throw new SyntaxProblem(`"${text}": both ranges must be of one size, e.g. 8000-8002:80-82`);
  }
  const options = { ...NO_PORT_OPTIONS, address };
  return Array.from({ length: target.count }, (_, at) => {
    const port = PortConfig.create({
      protocol,
      targetPort: target.first + at,
      publishedPort: published === undefined ? 0 : published.first + at,
    });
    return withNumber({ port, options }, text);
  });
}

const BALANCES = { all: false, local: true } as const;

function longPort(text: string): Publication {
  const { port: fields, options } = longFields(text);
  const port = PortConfig.create(fields);
  if (port.targetPort === 0) {
    throw new SyntaxProblem(`"${text}" has no target; write e.g. ${EXAMPLE}`);
  }
  return withNumber({ port, options }, text);
}

type Fields = { readonly port: Partial<PortConfig>; readonly options: PortOptions };

/** What the text says of a port, and nothing else. */
function longFields(text: string): Fields {
  let port: Partial<PortConfig> = {};
  let options = NO_PORT_OPTIONS;
  const address = (value: string): void =>
    void (options = { ...options, address: checkedAddress(value, text) });
  const published = (value: string): void =>
    void (port = { ...port, publishedPort: integerOf(value, 0, PORT_MAX) });
  const target = (value: string): void =>
    void (port = { ...port, targetPort: integerOf(value, 1, PORT_MAX) });
  const proxyProtocol = (value: string): void =>
    void (options = { ...options, proxyProtocol: booleanOf(value) });
  readFields(
    text,
    {
      published,
      target,
      protocol: (value) =>
        void (port = { ...port, protocol: wordOf(PROTOCOLS, value.toLowerCase(), 'a protocol') }),
      mode: (value) =>
        void (port = { ...port, publishMode: wordOf(PUBLISH_MODES, value, 'a publish mode') }),
      name: (value) => void (port = { ...port, name: value }),
      address,
      host_ip: address,
      balance: (value) =>
        void (options = { ...options, localFirst: wordOf(BALANCES, value, 'a balance') }),
      hold: (value) =>
        void (options = {
          ...options,
          holdSeconds: Math.ceil(durationMs(durationOf(value)) / 1000),
        }),
      'proxy-protocol': proxyProtocol,
      proxy_protocol: proxyProtocol,
    },
    { bare: ['proxy-protocol'], example: EXAMPLE },
  );
  return { port, options };
}

/** Whether the text names this port of a service: `80` by its target, `8080:80` and fields by all they say. */
export function namesPort(port: PortConfig, text: string): boolean {
  if (text.includes('=')) return deepEqual({ ...port, ...longFields(text).port }, port);
  return shortPorts(text).some(
    ({ port: { publishedPort, targetPort, protocol } }) =>
      targetPort === port.targetPort &&
      protocol === port.protocol &&
      (publishedPort === 0 || publishedPort === port.publishedPort),
  );
}

/** A port for people: `*:8080->80/tcp`, with `(host)` where only the task's own node has it. */
export function portText(port: PortConfig, address = ''): string {
  const protocol = protocolWord(port.protocol);
  const host = port.publishMode === PortConfigPublishMode.HOST ? ' (host)' : '';
  const published = port.publishedPort === 0 ? '' : `${hostText(address)}:${port.publishedPort}->`;
  return `${published}${port.targetPort}/${protocol}${host}`;
}

function hostText(address: string): string {
  if (address === '') return '*';
  return address.includes(':') ? `[${address}]` : address;
}
