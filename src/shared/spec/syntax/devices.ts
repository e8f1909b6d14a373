/** Devices and GPU requests as `docker run` writes them. */
import {
  ALL,
  type Device,
  deviceProblem,
  type DeviceRequest,
  isCdiName,
  requestProblem,
} from '../../model/tasks/host-access.ts';
import { mapOf, readFields, splitFields } from './fields.ts';
import { integerOf, SyntaxProblem } from './problem.ts';

type Parts<T> = { readonly [Key in keyof T]?: T[Key] | undefined };

/** @throws SyntaxProblem */
export function deviceFrom({
  source = '',
  target = source,
  permissions = 'rwm',
}: Parts<Device>): Device {
  const device = { source, target, permissions };
  const problem = deviceProblem(device);
  if (problem !== undefined) throw new SyntaxProblem(problem);
  return device;
}

/** `HOST[:CONTAINER][:PERMISSIONS]`, or a CDI name. A path may contain colons, as those in /dev/serial/by-path do. */
export function deviceOf(text: string): Device {
  if (isCdiName(text)) return deviceFrom({ source: text });
  const permissions = /:([a-z]+)$/.exec(text)?.[1];
  const paths = permissions === undefined ? text : text.slice(0, -permissions.length - 1);
  const at = paths.indexOf(':/');
  if (at === -1) return deviceFrom({ source: paths, permissions });
  return deviceFrom({ source: paths.slice(0, at), target: paths.slice(at + 1), permissions });
}

export function deviceText({ source, target, permissions }: Device): string {
  const rights = permissions === 'rwm' ? '' : `:${permissions}`;
  return `${source}${target === source ? '' : `:${target}`}${rights}`;
}

export const countOf = (text: string): number =>
  text.toLowerCase() === 'all' ? ALL : integerOf(text, ALL);

/** Without a count and IDs it asks for all devices, as in Compose. @throws SyntaxProblem */
export function requestFrom(parts: Parts<DeviceRequest>): DeviceRequest {
  const { driver = '', ids = [], capabilities = [], options = {} } = parts;
  const count = parts.count ?? (ids.length === 0 ? ALL : 0);
  const request = { driver, count, ids, capabilities: [...new Set(capabilities)], options };
  const problem = requestProblem(request);
  if (problem !== undefined) throw new SyntaxProblem(problem);
  return request;
}

export const gpusFrom = (parts: Parts<DeviceRequest>): DeviceRequest =>
  requestFrom({ ...parts, capabilities: [...(parts.capabilities ?? []), 'gpu'] });

/** `all`, `2`, or fields such as `driver=nvidia,"device=0,1"`. Without a count and IDs it asks for one GPU. */
export function gpusOf(text: string): DeviceRequest {
  const parts: { -readonly [Key in keyof DeviceRequest]?: DeviceRequest[Key] } = {};
  const readers = {
    count: (value: string) => void (parts.count = countOf(value)),
    driver: (value: string) => void (parts.driver = value),
    device: (value: string) => void (parts.ids = value.split(',')),
    capabilities: (value: string) => void (parts.capabilities = value.split(',')),
    options: (value: string) => void (parts.options = mapOf(splitFields(value))),
  };
  const fields = text.replace(/^(?=(?:all|\d+)(?:,|$))/, 'count=');
  readFields(fields, readers, { example: `all, 2 or '"device=0,1"'` });
  return gpusFrom({ ...parts, count: parts.count ?? (parts.ids === undefined ? 1 : 0) });
}

export function requestText({ driver, count, ids, capabilities, options }: DeviceRequest): string {
  const fields = {
    count: count === ALL ? 'all' : count === 0 ? '' : String(count),
    device: ids.join(','),
    driver,
    capabilities: capabilities.join(','),
    options: Object.entries(options)
      .map((pair) => pair.join('='))
      .join(','),
  };
  return Object.entries(fields)
    .filter(([, value]) => value !== '')
    .map(([key, value]) => (value.includes(',') ? `"${key}=${value}"` : `${key}=${value}`))
    .join(',');
}
