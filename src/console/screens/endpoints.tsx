/** Whether each route and published port of a service answers. */
import type { VNode } from 'preact';
import type { EndpointRow } from '../../shared/console/views.ts';
import { capitalize } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Table } from '../ui/parts.tsx';
import { Status } from '../ui/states.tsx';

const TONES = { answers: 'ok', fails: 'bad', unchecked: 'unknown' } as const;

const COLUMNS = [
  ['Route or port', 'c-url'],
  ['Status', 'c-certificate'],
] as const;

export function Endpoints({ rows }: { readonly rows: readonly EndpointRow[] }): VNode | null {
  if (rows.length === 0) return null;
  return (
    <div class="card">
      <Table label="Routes and ports" class="addresses" columns={COLUMNS}>
        <tbody>
          {rows.map(({ name, state, reason }) => (
            <tr key={name}>
              <th scope="row" class="c-url mono">
                <span class="clipped">{visible(name)}</span>
              </th>
              <td class="c-certificate">
                <Status tone={TONES[state]}>{capitalize(state)}</Status>
                {reason !== '' && <p class="reason">{capitalize(visible(reason))}</p>}
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
    </div>
  );
}
