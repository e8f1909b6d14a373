/**
 * Messages as JSON and back without loss, by their descriptor. This is protobuf's JSON mapping, except that a 64-bit
 * integer is a number where that is exact, and `Any` is an ordinary message.
 */
import { groupKey } from '../../../shared/spec/message-json.ts';
import { ENUMS, type FieldRow, MESSAGES } from '../../../shared/wire/gen/descriptor.ts';
import { badRequest } from './errors.ts';

type Fields = Readonly<Record<string, unknown>>;

const TIMESTAMP = 'google.protobuf.Timestamp';
const DURATION = 'google.protobuf.Duration';
const WRAPPER = /^google\.protobuf\.\w+Value$/;

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const valueTypeOf = (type: string): string => type.slice('map<string,'.length, -1);

const fraction = (nanos: number): string =>
  nanos === 0 ? '' : `.${String(Math.abs(nanos)).padStart(9, '0')}`.replace(/(?:000)+$/, '');

function timeJson(type: string, value: Fields): string {
  const [seconds, nanos] = [Number(value['seconds']), Number(value['nanos'])];
  if (type === DURATION) {
    return `${seconds < 0 || nanos < 0 ? '-' : ''}${Math.abs(seconds)}${fraction(nanos)}s`;
  }
  // A node may report any time, and a Date cannot hold all of them.
  const ms = Math.max(-8.64e15, Math.min(8.64e15, seconds * 1000));
  return new Date(ms).toISOString().replace('.000', fraction(nanos));
}

function fieldJson([, , , type, label]: FieldRow, value: unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => toJson(type, item));
  if (label !== 'map' || !isFields(value)) return toJson(type, value);
  const valueType = valueTypeOf(type);
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, toJson(valueType, item)]),
  );
}

/** Fields with default values are included; absent messages are not. */
export function toJson(type: string, value: unknown): unknown {
  if (typeof value === 'number') {
    const names = ENUMS[type];
    return (names && Object.keys(names).find((name) => names[name] === value)) ?? value;
  }
  if (typeof value === 'bigint') {
    return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  }
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  if (!isFields(value)) return value;
  if (type === TIMESTAMP || type === DURATION) return timeJson(type, value);
  if (WRAPPER.test(type)) return toJson('', value['value']);
  const json: Record<string, unknown> = {};
  for (const row of MESSAGES[type] ?? []) {
    const [, key, , , label] = row;
    const chosen = label.startsWith('oneof:') ? value[groupKey(label)] : undefined;
    const field = isFields(chosen) ? chosen['case'] === key && [chosen['value']] : [value[key]];
    if (field !== false && field[0] !== undefined) json[key] = fieldJson(row, field[0]);
  }
  return json;
}

/** Where a value is in the request, and its field's type. */
type Place = { readonly path: string; readonly type: string; readonly isWide?: boolean };

const expected = ({ path }: Place, what: string): Error =>
  badRequest(`invalid request: ${path === '' ? 'the body' : path.slice(1, 200)} must be ${what}`);

const SAFE = BigInt(Number.MAX_SAFE_INTEGER);

function rangeOf({ type, isWide }: Place): readonly [bigint, bigint] {
  const isUnsigned = type.startsWith('u');
  if (type.endsWith('64') && isWide !== true) return [isUnsigned ? 0n : -SAFE, SAFE];
  const bits = type.endsWith('64') ? 64n : 32n;
  return isUnsigned ? [0n, 2n ** bits - 1n] : [-(2n ** (bits - 1n)), 2n ** (bits - 1n) - 1n];
}

function integerFrom(place: Place, json: unknown): number | bigint {
  const [least, most] = rangeOf(place);
  const isDigits = typeof json === 'number' || typeof json === 'bigint' || typeof json === 'string';
  const value = isDigits && /^-?\d{1,20}$/.test(String(json)) ? BigInt(json) : undefined;
  if (value === undefined || value < least || value > most) {
    throw expected(place, `an integer from ${least} to ${most}`);
  }
  return place.isWide === true ? value : Number(value);
}

function timeFrom(place: Place, json: unknown): Fields {
  const text = typeof json === 'string' ? json : '';
  if (place.type === DURATION) {
    const [, sign, seconds, digits = ''] = /^(-?)(\d{1,12})(?:\.(\d{1,9}))?s$/.exec(text) ?? [];
    if (seconds === undefined) throw expected(place, 'a number of seconds such as "1.5s"');
    const signed = (value: string): number => (sign === '' ? Number(value) : 0 - Number(value));
    return { seconds: signed(seconds), nanos: signed(digits.padEnd(9, '0')) };
  }
  const [, whole, digits = '', zone] =
    /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const ms = Date.parse(`${whole}${zone}`);
  if (Number.isNaN(ms)) throw expected(place, 'a time such as "2026-01-31T10:00:00Z"');
  return { seconds: ms / 1000, nanos: Number(digits.padEnd(9, '0')) };
}

function scalarFrom(place: Place, json: unknown): unknown {
  const { type } = place;
  if (type === 'string') {
    if (typeof json === 'string' && json.isWellFormed()) return json;
    throw expected(place, 'a string');
  }
  if (type === 'bool') {
    if (typeof json === 'boolean') return json;
    throw expected(place, 'true or false');
  }
  if (type === 'bytes') {
    if (typeof json === 'string' && /^[\w+/-]*={0,2}$/.test(json)) {
      return Buffer.from(json, 'base64');
    }
    throw expected(place, 'a base64 string');
  }
  if (type === 'double' || type === 'float') {
    if (typeof json === 'number' || typeof json === 'bigint') return Number(json);
    throw expected(place, 'a number');
  }
  const names = ENUMS[type];
  if (names === undefined || typeof json === 'number') return integerFrom(place, json);
  if (typeof json === 'string' && Object.hasOwn(names, json)) return names[json];
  throw expected(place, `one of ${Object.keys(names).join(', ')}`);
}

function fieldFrom(path: string, [, , , type, label, wide]: FieldRow, json: unknown): unknown {
  const place = { path, type, isWide: wide === true };
  if (label === 'repeated') {
    if (!Array.isArray(json)) throw expected(place, 'an array');
    return json.map((item, at) => valueFrom({ ...place, path: `${path}[${at}]` }, item));
  }
  if (label !== 'map') return valueFrom(place, json);
  if (!isFields(json)) throw expected(place, 'an object');
  return Object.fromEntries(
    Object.entries(json).map(([key, item]) => [
      key,
      valueFrom({ path: `${path}.${key}`, type: valueTypeOf(type) }, item),
    ]),
  );
}

function messageFrom(place: Place, rows: readonly FieldRow[], json: unknown): Fields {
  if (!isFields(json)) throw expected(place, 'an object');
  const message: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(json)) {
    const path = `${place.path}.${name}`;
    const row = rows.find(([field, key]) => name === key || name === field);
    if (row === undefined) throw badRequest(`invalid request: unknown field ${path.slice(1, 200)}`);
    if (value === null) continue;
    const [, key, , , label] = row;
    const field = fieldFrom(path, row, value);
    const isChoice = label.startsWith('oneof:');
    const target = isChoice ? groupKey(label) : key;
    if (target in message) throw expected({ ...place, path }, `the only value of ${target}`);
    message[target] = isChoice ? { case: key, value: field } : field;
  }
  return message;
}

function valueFrom(place: Place, json: unknown): unknown {
  const { type, path } = place;
  if (type === TIMESTAMP || type === DURATION) return timeFrom(place, json);
  const rows = MESSAGES[type];
  if (rows === undefined) return scalarFrom(place, json);
  const [wrapped] = WRAPPER.test(type) ? rows : [];
  if (wrapped !== undefined) return { value: fieldFrom(path, wrapped, json) };
  return messageFrom(place, rows, json);
}

/** What the type's `create` takes. @throws ApiError 400 that names the field */
export const fromJson = (type: string, json: unknown): unknown =>
  valueFrom({ path: '', type }, json);
