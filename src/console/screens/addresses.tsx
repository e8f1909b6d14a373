/** The addresses of routes, with their certificates. */
import type { VNode } from 'preact';
import type { AddressRow, ServiceRow } from '../../shared/console/views.ts';
import { requestsAddress, serviceAddress } from '../lib/address.ts';
import { capitalize, day } from '../lib/format.ts';
import { visible } from '../lib/text.ts';
import { Icon } from '../ui/icon.tsx';
import { Table } from '../ui/parts.tsx';
import { Link } from '../ui/router.tsx';
import { Status } from '../ui/states.tsx';

const STATES = {
  valid: ['ok', 'Valid'],
  failing: ['warn', 'Renewal fails'],
  pending: ['busy', 'Being ordered'],
  invalid: ['bad', 'Missing or invalid'],
  none: ['idle', 'None (plain HTTP)'],
  unknown: ['unknown', 'Unknown'],
} as const;

type Props = { readonly address: AddressRow };

const Site = ({ address: { url, host }, text }: Props & { readonly text: string }): VNode =>
  host.startsWith('*') ? (
    <span class="clipped">{visible(text)}</span>
  ) : (
    <a class="clipped" href={url} title={url} target="_blank" rel="noreferrer">
      {visible(text)}
    </a>
  );

/** For a row of a list: the certificate is only an icon. */
export function ShortAddress({ address }: Props): VNode {
  const [tone, text] = STATES[address.certificate.state];
  const label = `Certificate: ${text}`;
  return (
    <div class="address">
      <span class={`status ${tone}`} role="img" aria-label={label} title={label}>
        <Icon name={tone === 'ok' ? 'lock' : tone} />
      </span>
      <Site address={address} text={address.url.replace('https://', '')} />
    </div>
  );
}

function Row({ address, service }: Props & { readonly service: string }): VNode {
  const { state, issuer, expiresAt, error } = address.certificate;
  const [tone, text] = STATES[state];
  return (
    <tr>
      <th scope="row" class="c-url">
        <Site address={address} text={address.url} />
      </th>
      <td class="c-certificate">
        <Status tone={tone}>{text}</Status>
        {expiresAt !== null && (
          <span class="muted">
            {' '}
            · expiry {day(expiresAt)} · {visible(issuer)}
          </span>
        )}
        {error !== '' && <p class="reason">{capitalize(visible(error))}</p>}
      </td>
      <td class="c-target">
        {address.redirect === '' ? (
          <Link class="clipped" to={serviceAddress(service)}>
            {visible(service)}
          </Link>
        ) : (
          <span class="clipped muted">Redirect to {visible(address.redirect)}</span>
        )}
      </td>
      <td class="c-actions">
        <Link
          class="button"
          to={requestsAddress({ host: address.host })}
          label={`Requests to ${address.host}`}
        >
          Requests
        </Link>
      </td>
    </tr>
  );
}

const COLUMNS = [
  ['Address', 'c-url'],
  ['Certificate', 'c-certificate'],
  ['Served by', 'c-target'],
  ['', 'c-actions'],
] as const;

export function Addresses({
  services,
}: {
  readonly services: readonly ServiceRow[];
}): VNode | null {
  const rows = services.flatMap(({ name, addresses }) =>
    addresses.map((each) => <Row key={`${name} ${each.url}`} address={each} service={name} />),
  );
  if (rows.length === 0) return null;
  return (
    <div class="card">
      <Table label="Addresses" class="addresses" columns={COLUMNS}>
        <tbody>{rows}</tbody>
      </Table>
    </div>
  );
}
