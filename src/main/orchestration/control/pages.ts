/** The `Pages` service: services and tasks, filtered and cut to one page before anything is encoded. */
import { isOver } from '../../../shared/client/task-order.ts';
import { FILTER_LENGTH_MAX, pageOf, wordFilter } from '../../../shared/console/paging.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';
import { invalidArgument } from '../../../shared/rpc/refusals.ts';
import { unpinned } from '../../../shared/spec/image-names.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type {
  ListServicePageRequest,
  ListTaskPageRequest,
} from '../../../shared/wire/gen/console.ts';
import { type Service, Task } from '../../../shared/wire/gen/objects.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { PREVIEWS } from '../../workloads/previews/stored.ts';
import { BriefTasks } from './brief-task.ts';
import { containerOf } from '../../../shared/spec/edit.ts';

const HISTORY_ROWS = 50;

type Listed = { readonly service: Service; readonly stack: string; readonly name: string };

/** Cached by the table's edition, so that task changes do not sort the services again. */
const sorted = new WeakMap<object, readonly Listed[]>();

const inOrder = ({ services }: View): readonly Listed[] =>
  sorted.getOrInsertComputed(services.edition, () =>
    Array.from(services.all(), (service) => ({
      service,
      stack: stackOf(service) ?? '',
      name: service.spec.annotations.name,
    })).toSorted((a, b) =>
      a.stack === b.stack
        ? byAlphabet(a.name, b.name)
        : Number(a.stack === '') - Number(b.stack === '') || byAlphabet(a.stack, b.stack),
    ),
  );

const fieldsOf = ({ service, stack, name }: Listed): readonly string[] => [
  name,
  stack,
  unpinned(containerOf(service.spec).image),
];

function servicePage(view: View, { stack, filter, offset }: ListServicePageRequest) {
  if (filter.length > FILTER_LENGTH_MAX) {
    throw invalidArgument(`the filter is longer than the limit of ${FILTER_LENGTH_MAX} characters`);
  }
  const matches = wordFilter(filter);
  const previewNames = new Set(PREVIEWS.all(view).map(({ value }) => value.stack));
  const { ordinary = [], previews = [] } = Object.groupBy(
    inOrder(view).filter((each) => stack === '' || each.stack === stack),
    (each) => (previewNames.has(each.stack) ? 'previews' : 'ordinary'),
  );
  const all = [...ordinary, ...previews];
  const { rows, paging } = pageOf(
    filter === '' ? all : all.filter((each) => matches(fieldsOf(each))),
    offset,
  );
  const services = rows.map(({ service }) => service);
  return { services, offset: paging.offset, matching: paging.total, total: all.length };
}

const isRowOver = ({ desiredState, state }: TaskRow): boolean =>
  isOver({ desiredState, status: { state } });

function taskPage(view: View, { serviceId, offset }: ListTaskPageRequest) {
  if (serviceId === '') throw invalidArgument('the service ID is empty');
  const { current = [], history = [] } = Object.groupBy(view.tasks.byService(serviceId), (row) =>
    isRowOver(row) ? 'history' : 'current',
  );
  current.sort(
    (a, b) => a.slot - b.slot || byAlphabet(a.nodeId, b.nodeId) || b.createdAtMs - a.createdAtMs,
  );
  history.sort((a, b) => b.statusAtMs - a.statusAtMs || b.version - a.version);
  const brief = new BriefTasks();
  const toTask = (row: TaskRow): Task => Task.decode(brief.bytes(row));
  const { rows, paging } = pageOf(current, offset);
  return {
    ...paging,
    tasks: rows.map(toTask),
    history: history.slice(0, HISTORY_ROWS).map(toTask),
    historyTotal: history.length,
  };
}

export const pagesService = (store: Pick<Store, 'view'>): Implementation =>
  implement('Pages', {
    ListServicePage: (request) => store.view((view) => servicePage(view, request)),
    ListTaskPage: (request) => store.view((view) => taskPage(view, request)),
  });
