/** `skein stack ls`. */
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { nameStack } from '../../cli/named-stack.ts';
import { ageText } from '../../cli/present/age.ts';
import { stackState } from '../../cli/present/conditions.ts';
import { type Column, tableOf } from '../../cli/present/table.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { commitText } from '../../../shared/client/releases.ts';
import { listPreviews } from '../../../shared/client/previews.ts';
import { serviceConditions } from '../../../shared/client/service-conditions.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import type { Preview } from '../../../shared/wire/gen/previews.ts';

type Row = ReturnType<typeof stackState> & { readonly name: string; readonly services: number };
type PreviewRow = Row & { readonly preview: Preview };

const NAME: Column<Row> = { title: 'name', cell: ({ name }) => name };
const SERVICES: Column<Row> = { title: 'services', cell: ({ services }) => String(services) };
const STATE: Column<Row> = { title: 'state', cell: ({ text }) => text, wraps: 'in column' };

const previewColumns = (nowMs: number): readonly Column<PreviewRow>[] => [
  { ...NAME, title: 'preview' },
  { title: 'url', cell: ({ preview }) => preview.urls.join(', ') },
  { title: 'commit', cell: ({ preview }) => commitText(preview) },
  { title: 'age', cell: ({ preview }) => ageText(nowMs - millisOf(preview.createdAt)) },
  SERVICES,
  STATE,
];

const previewJson = ({ pattern, urls, commit, dirty, createdAt }: Preview): Json => ({
  pattern,
  urls,
  commit,
  dirty,
  createdAt: new Date(millisOf(createdAt)).toISOString(),
});

async function readServices(cluster: Cluster) {
  const [{ services }, conditions] = await Promise.all([
    cluster.control.ListServices({}),
    serviceConditions(cluster),
  ]);
  const byStack = Map.groupBy(services, stackOf);
  const rowOf = (name: string): Row => {
    const own = byStack.get(name) ?? [];
    return { name, services: own.length, ...stackState(own.map(({ id }) => conditions?.get(id))) };
  };
  return { names: [...byStack.keys()].filter((name) => name !== undefined), rowOf };
}

/** A preview is listed even without services, because it counts toward its pattern's limit until it is removed. */
async function readStacks(cluster: Cluster): Promise<readonly (Row | PreviewRow)[]> {
  // A pattern's key sees services only in calls that name their preview.
  nameStack(undefined);
  const [all, previews] = await Promise.all([
    unless(Code.PERMISSION_DENIED, readServices(cluster)),
    listPreviews(cluster),
  ]);
  const ordinary = all?.names.filter((name) => previews.every(({ stack }) => stack !== name));
  const rows: (Row | PreviewRow)[] = (all && ordinary?.toSorted(byAlphabet).map(all.rowOf)) ?? [];
  for (const preview of previews) {
    nameStack(preview.stack);
    rows.push({ ...(all ?? (await readServices(cluster))).rowOf(preview.stack), preview });
  }
  return rows;
}

export class StackLsCommand extends ClientCommand {
  static override summary = 'List stacks';
  static override description =
    'Previews come last, and in a table of their own with their URL, commit and age. Filters: name.';
  static override flags = listFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(StackLsCommand);
    const names = filtersOf(flags.filter, ['name']).get('name');
    const rows = (await withCluster(flags.socket, readStacks)).filter(
      ({ name }) => names?.some((word) => name.startsWith(word)) ?? true,
    );
    const isTable = flags.format === 'table' && !flags.quiet;
    const apart = isTable ? rows.filter((row) => 'preview' in row) : [];
    this.list(flags, {
      rows: rows.filter((row) => !isTable || !('preview' in row)),
      id: ({ name }) => name,
      columns: () => [NAME, SERVICES, STATE],
      json: (row) => ({
        name: row.name,
        services: row.services,
        state: row.state,
        ...('preview' in row && { preview: previewJson(row.preview) }),
      }),
    });
    if (apart.length > 0)
      this.terminal.out(`\n${tableOf(apart, previewColumns(Date.now()), this.terminal.columns)}`);
  }
}
