/** Validates the bodies of the console's requests. */
import * as v from 'valibot';
import { FILTER_LENGTH_MAX } from '../../../shared/console/paging.ts';
import {
  type Action,
  DEPLOY_LIMITS,
  type DeployInput,
  LOG_TAIL_MAX,
} from '../../../shared/console/protocol.ts';
import { parseJson } from '../docker/parse-json.ts';
import { badRequest } from '../api/errors.ts';

const text = (max: number) =>
  v.pipe(v.string(), v.maxLength(max, `longer than the limit of ${max} characters`));
const list = <T extends v.GenericSchema>(item: T, max: number) =>
  v.pipe(v.array(item), v.maxLength(max, `more than the limit of ${max} items`));
const count = (max: number) =>
  v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(max, `above the limit of ${max}`));

const name = text(256);
const id = v.pipe(name, v.nonEmpty('empty'));
const filter = v.optional(text(FILTER_LENGTH_MAX), '');
const offset = v.optional(count(2 ** 31), 0);
const time = v.optional(v.pipe(v.number(), v.minValue(0), v.maxValue(8e12)));
/** The ID of a log line, as its place in their order. */
const line = v.optional(
  v.pipe(
    name,
    v.regex(/^[^.]+\.\d{1,16}\.\d{1,16}$/, 'not the ID of a line'),
    v.transform((each) => {
      const [taskId = '', timeUs, number] = each.split('.');
      return { task: { taskId }, timeUs: Number(timeUs), number: Number(number) };
    }),
  ),
);

const logsQuery = {
  references: v.optional(list(id, 100), []),
  stack: v.optional(name),
  node: v.optional(name),
  text: v.optional(text(1024)),
  since: time,
  until: time,
  previous: v.optional(v.boolean(), false),
  tail: v.optional(count(LOG_TAIL_MAX), 500),
};

const action: v.GenericSchema<Action> = v.variant('verb', [
  v.strictObject({ verb: v.literal('scale'), service: id, replicas: count(2 ** 32 - 1) }),
  v.strictObject({ verb: v.picklist(['restart', 'stop', 'start', 'rollback']), service: id }),
  v.strictObject({ verb: v.picklist(['drain', 'activate']), node: id }),
]);

const plan: v.GenericSchema<DeployInput> = v.strictObject({
  stack: name,
  files: list(
    v.union([
      v.strictObject({ name: id, text: v.string() }),
      v.strictObject({ name: id, base64: v.pipe(v.string(), v.regex(/^[\w+/]*={0,2}$/)) }),
    ]),
    DEPLOY_LIMITS.files,
  ),
  compose: list(id, DEPLOY_LIMITS.files),
  variables: v.record(name, v.string()),
  prune: v.boolean(),
});

const size = { columns: count(10_000), rows: count(10_000) };

const SCHEMAS = {
  login: v.strictObject({ code: name }),
  action,
  'failover-plan': v.strictObject({ volume: text(1024) }),
  failover: v.strictObject({
    id,
    dataAt: v.strictObject({ seconds: count(2 ** 40), nanos: count(999_999_999) }),
  }),
  logs: v.strictObject({
    ...logsQuery,
    head: v.optional(count(LOG_TAIL_MAX)),
    before: line,
    after: line,
  }),
  plan,
  rollback: v.strictObject({ stack: id, release: v.optional(count(2 ** 31)) }),
  apply: v.strictObject({ plan: name }),
  follow: v.strictObject({ id: v.optional(id), stack: v.optional(id) }),
  cancel: v.strictObject({ id }),
  ticket: v.strictObject({ task: id, command: v.optional(list(text(4096), 64)) }),
  live: v.variant('view', [
    v.strictObject({ view: v.literal('none') }),
    v.strictObject({
      view: v.literal('services'),
      filter,
      offset,
    }),
    v.strictObject({
      view: v.literal('service'),
      name: id,
      offset,
      range: v.optional(v.picklist(['hour', 'day']), 'hour'),
    }),
    v.strictObject({ view: v.literal('stack'), name: id, offset }),
    v.strictObject({ view: v.literal('nodes'), filter, offset }),
    v.strictObject({ view: v.literal('volumes'), filter, offset }),
    v.strictObject({
      view: v.literal('requests'),
      ...v.pick(v.object(logsQuery), ['references', 'stack', 'node', 'until']).entries,
      host: v.optional(name),
      path: v.optional(text(1024)),
      status: v.optional(name),
    }),
    v.strictObject({
      view: v.literal('logs'),
      follow: v.optional(v.boolean(), false),
      ...logsQuery,
    }),
  ]),
  terminal: v.variant('type', [
    v.strictObject({ type: v.literal('start'), ticket: name, ...size }),
    v.strictObject({ type: v.literal('resize'), ...size }),
    v.strictObject({ type: v.literal('ack'), bytes: count(2 ** 31) }),
  ]),
};

export type Parsed<Name extends keyof typeof SCHEMAS> = v.InferOutput<(typeof SCHEMAS)[Name]>;

/** @throws ApiError 400 that names the first wrong field */
export function parse<Name extends keyof typeof SCHEMAS>(kind: Name, body: Buffer): Parsed<Name> {
  const result = v.safeParse(SCHEMAS[kind], parseJson(body.toString()), { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const where = v.getDotPath(issue) ?? 'the body';
  throw badRequest(`invalid request: ${where.slice(0, 200)}: ${issue.message.slice(0, 200)}`);
}
