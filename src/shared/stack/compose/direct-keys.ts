/**
 * The service keys, of Compose or of `x-skein`, that need a function of their own; see also `field-keys.ts`. The cluster
 * file format is frozen, so a new key needs no entry in its schema. After adding one to `x-skein`, run `npm run schemas`.
 */
import { LOG_STORE_LABEL } from '../../model/monitoring/log-store.ts';
import { BIND_LABEL, BIND_MODES } from '../../model/data/node-data.ts';
import { REBALANCE_LABEL, REBALANCE_MODES } from '../../model/placement/rebalance.ts';
import {
  METRICS_PATH,
  METRICS_PATH_LABEL,
  METRICS_PORT,
  METRICS_PORT_LABEL,
} from '../../model/monitoring/metrics.ts';
import { LISTS } from '../../spec/lists.ts';
import { EXEC_LABEL } from '../../model/tasks/task-access.ts';
import { VALUES } from '../../spec/values.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { amount, flag, keys, matching, word, written } from '../source/shapes.ts';
import { type Problem, type Tree, treeAt } from '../source/tree.ts';
import { type DirectKey, directKey } from './direct-key.ts';
import { HOST_KEYS } from './host-keys.ts';
import { entriesOf } from './trees.ts';
import { ROUTES_KEY } from './route-key.ts';
import { START_TIMEOUT_LABEL, UNHEALTHY_LABEL } from '../../model/readiness.ts';
import { parseTimerMs } from '../../model/quantities.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';

const metrics = keys(
  {
    port: matching(METRICS_PORT.pattern, METRICS_PORT.expected),
    path: matching(METRICS_PATH.pattern, METRICS_PATH.expected),
  },
  ['port'],
);

const timeout = written('a duration such as 90s or 10m', (text) =>
  parseTimerMs(text) === undefined ? undefined : text,
);

/** By dotted path below the service. A key outside `x-skein` also needs a `rule` row in `keys.ts`. */
export const DIRECT_KEYS: Readonly<Record<string, DirectKey>> = {
  ...HOST_KEYS,
  'x-skein.routes': ROUTES_KEY,
  'x-skein.start_timeout': directKey(timeout, (writer, text) =>
    writer.add(LISTS.labels, [[START_TIMEOUT_LABEL, text]]),
  ),
  'x-skein.unhealthy': directKey(word('replace'), (writer, action) =>
    writer.edit([], (spec) =>
      withContainer(spec, { labels: { ...containerOf(spec).labels, [UNHEALTHY_LABEL]: action } }),
    ),
  ),
  'x-skein.logs': directKey(keys({ store: flag }), (writer, { store }) => {
    if (store === false) writer.add(LISTS.labels, [[LOG_STORE_LABEL, 'false']]);
  }),
  'x-skein.exec': directKey(flag, (writer, isAllowed) =>
    writer.edit([], (spec) => {
      const labels = { ...spec.annotations.labels, [EXEC_LABEL]: 'false' };
      return isAllowed ? spec : { ...spec, annotations: { ...spec.annotations, labels } };
    }),
  ),
  'x-skein.rebalance': directKey(word(...REBALANCE_MODES), (writer, mode) =>
    writer.add(LISTS.labels, [[REBALANCE_LABEL, mode]]),
  ),
  'x-skein.bind_mounts': directKey(word(...BIND_MODES), (writer, mode) =>
    writer.add(LISTS.labels, [[BIND_LABEL, mode]]),
  ),
  'x-skein.metrics': directKey(metrics, (writer, { port, path }) => {
    if (port !== undefined) writer.add(LISTS.labels, [[METRICS_PORT_LABEL, port]]);
    if (path !== undefined) writer.add(LISTS.labels, [[METRICS_PATH_LABEL, path]]);
  }),
  'x-skein.max_concurrent': directKey(amount, (writer, count) =>
    writer.set(VALUES.maxConcurrent, count),
  ),
};

/** Applies the direct keys of a service, after all its other keys and before the spec is validated. */
export function withDirectKeys(spec: ServiceSpec, service: Tree, problems: Problem[]): ServiceSpec {
  return Object.entries(DIRECT_KEYS).reduce((current, [path, { read }]) => {
    const parents = path.split('.');
    const name = parents.pop() ?? path;
    const entry = entriesOf(treeAt(service, parents)).get(name);
    return entry === undefined ? current : read(current, { name, entry, service }, problems);
  }, spec);
}
