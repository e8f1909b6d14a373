/** A line of a list as templates see it: the fields of Docker's lists, with the texts of the table here. */
import {
  type TemplateRecord,
  type TemplateValue,
  textOf,
} from '../../../shared/template/values.ts';
import { goName } from './docker-names.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import type { Column } from './table.ts';

/** Columns that are called something else there. */
const FIELDS: Readonly<Record<string, string>> = {
  desired: 'DesiredState',
  current: 'CurrentState',
  manager: 'ManagerStatus',
  engine: 'EngineVersion',
  created: 'CreatedAt',
  'used by': 'UsedBy',
};

const fieldOf = <Row>({ title }: Column<Row>): string => FIELDS[title] ?? goName(title);

/** What the JSON of a line has beside the columns: plain values, and `{{.Labels}}` and `{{.Label "key"}}`. */
function moreFields(json: Json): TemplateRecord {
  const fields: Record<string, TemplateValue> = {};
  if (typeof json !== 'object' || json === null) return fields;
  for (const [key, value] of Object.entries(json)) {
    if (typeof value !== 'object') fields[goName(key)] = value;
    if (key !== 'labels' || typeof value !== 'object' || value === null) continue;
    const labels = new Map(
      Object.entries(value).map(([name, text]) => [name, typeof text === 'string' ? text : '']),
    );
    fields['Labels'] = [...labels].map(([name, text]) => `${name}=${text}`).join(',');
    fields['Label'] = (name) => labels.get(textOf(name, 'Label')) ?? '';
  }
  return fields;
}

export const rowFields = <Row>(
  shape: readonly Column<Row>[],
  row: Row,
  json: Json,
): TemplateRecord => ({
  ...moreFields(json),
  ...Object.fromEntries(shape.map((column) => [fieldOf(column), column.cell(row)])),
});

/** What stands over each field in a table: `DESIRED STATE` over `DesiredState`. */
export function titleFields<Row>(
  shape: readonly Column<Row>[],
  [first = {}]: readonly TemplateRecord[],
): TemplateValue {
  const names = new Set([...shape.map(fieldOf), ...Object.keys(first)]);
  const titles = new Map<string, TemplateValue>();
  for (const name of names) {
    titles.set(name, name.replaceAll(/(?<=[a-z])(?=[A-Z])/g, ' ').toUpperCase());
  }
  return titles.set('Label', (name) => textOf(name, 'Label').toUpperCase());
}
