/** Reads single fields of a row's body and runtime, for code that cannot afford to decode each task. */
import { Network, type NetworkAttachment } from '../../../../shared/wire/gen/objects.ts';
import { Annotations } from '../../../../shared/wire/gen/types.ts';
import { Reader, setEntry } from '../../../../shared/wire/runtime.ts';
import { BODY_TAG, RUNTIME_TAG } from './own-parts.ts';

/** The name of `Annotations`, the ID of `ContainerStatus` and of `Network`, and the key of a map entry. */
const FIRST_FIELD_TAG = 10;
const MAP_VALUE_TAG = 18;
const ATTACHMENT_TAG = { network: 10, addresses: 18, aliases: 26, options: 34 } as const;
const NO_FIELDS: ReadonlySet<number> = new Set<number>();
/** A full cache starts again empty. */
const CACHED_NETWORKS_MAX = 256;

/** Moves to the content of the next field with this tag. Returns false if there is none before `end`. */
function seek(reader: Reader, wanted: number, end: number): boolean {
  while (reader.position < end) {
    const tag = reader.tag();
    if (tag === wanted) return true;
    reader.skip(tag, NO_FIELDS);
  }
  return false;
}

/** Reads the length of a nested message, and returns where that ends. */
function endOfNested(reader: Reader): number {
  const length = reader.varint();
  return reader.position + length;
}

/** A string field of the message from the reader's position to `end`. The position stays. */
function peekString(reader: Reader, tag: number, end: number): string {
  const start = reader.position;
  const text = seek(reader, tag, end) ? reader.string() : '';
  reader.position = start;
  return text;
}

function firstFieldOf(part: Uint8Array, tag: number): string {
  if (part.length === 0) return '';
  const reader = new Reader(part);
  if (!seek(reader, tag, reader.end)) return '';
  return peekString(reader, FIRST_FIELD_TAG, endOfNested(reader));
}

export const nameIn = (body: Uint8Array): string => firstFieldOf(body, BODY_TAG.annotations);

export function labelIn(body: Uint8Array, key: string): string | undefined {
  const reader = new Reader(body);
  if (!seek(reader, BODY_TAG.annotations, reader.end)) return undefined;
  return Annotations.decode(reader.view()).labels[key];
}

export const containerIdIn = (runtime: Uint8Array): string =>
  firstFieldOf(runtime, RUNTIME_TAG.container);

/** Each attachment contains a copy of its network, which is most of a body. Equal copies are decoded once. */
export class AttachmentReader {
  readonly #networks = new Map<string, { readonly bytes: Uint8Array; readonly network: Network }>();

  read(body: Uint8Array): readonly NetworkAttachment[] {
    const reader = new Reader(body);
    const attachments: NetworkAttachment[] = [];
    while (seek(reader, BODY_TAG.networks, reader.end))
      attachments.push(this.#attachment(reader, body));
    return attachments;
  }

  #attachment(reader: Reader, body: Uint8Array): NetworkAttachment {
    const end = endOfNested(reader);
    let network: Network | undefined;
    const addresses: string[] = [];
    const aliases: string[] = [];
    const driverAttachmentOpts: Record<string, string> = {};
    while (reader.position < end) {
      const tag = reader.tag();
      if (tag === ATTACHMENT_TAG.network) network = this.#network(reader, body);
      else if (tag === ATTACHMENT_TAG.addresses) addresses.push(reader.string());
      else if (tag === ATTACHMENT_TAG.aliases) aliases.push(reader.string());
      else if (tag === ATTACHMENT_TAG.options) readOption(reader, driverAttachmentOpts);
      else reader.skip(tag, NO_FIELDS);
    }
    return { network, addresses, aliases, driverAttachmentOpts };
  }

  #network(reader: Reader, body: Uint8Array): Network {
    const end = endOfNested(reader);
    const id = peekString(reader, FIRST_FIELD_TAG, end);
    const bytes = body.subarray(reader.position, end);
    reader.position = end;
    const known = this.#networks.get(id);
    if (known !== undefined && Buffer.compare(known.bytes, bytes) === 0) return known.network;
    if (this.#networks.size === CACHED_NETWORKS_MAX) this.#networks.clear();
    const network = Network.decode(bytes);
    this.#networks.set(id, { bytes: new Uint8Array(bytes), network });
    return network;
  }
}

function readOption(reader: Reader, options: Record<string, string>): void {
  const end = endOfNested(reader);
  const key = peekString(reader, FIRST_FIELD_TAG, end);
  setEntry(options, key, peekString(reader, MAP_VALUE_TAG, end));
  reader.position = end;
}
