/** The addresses that are down, above everything else on a screen. */
import type { VNode } from 'preact';
import type { OutageRow, SentenceRow } from '../../shared/console/views.ts';
import { minuteText } from '../../shared/kit/minute-text.ts';
import { serverNow } from '../api/client.ts';
import { stackAddress } from '../lib/address.ts';
import { visible } from '../lib/text.ts';
import { Failover } from './failover.tsx';
import { Icon } from './icon.tsx';
import { Link } from './router.tsx';

const textOf = (sentence: SentenceRow): string =>
  sentence
    .map((part) => (typeof part === 'string' ? visible(part) : minuteText(part, serverNow())))
    .join('');

const Outage = ({ outage }: { readonly outage: OutageRow }): VNode => (
  <li>
    <Icon name="bad" />
    <div class="what">
      <div class="line">
        <h2>{textOf(outage.headline)}</h2>
        {outage.stack !== '' && (
          <Link to={stackAddress(outage.stack)}>{visible(outage.stack)}</Link>
        )}
        {outage.isExpendable && <span class="tag">expendable</span>}
      </div>
      <p class="reason">
        <strong>Cause:</strong> {textOf(outage.cause)}
      </p>
      {outage.next.map((sentence, at) => (
        <p key={at} class="reason">
          <strong>{['Next:', 'Advice:'][at] ?? 'Otherwise:'}</strong> {textOf(sentence)}
        </p>
      ))}
    </div>
    <div class="line remedies">
      {outage.failoverVolumes.map((volume) => (
        <Failover
          key={volume}
          volume={volume}
          title={volume}
        >{`Fail over ${visible(volume)}`}</Failover>
      ))}
    </div>
  </li>
);

export const Outages = ({ outages }: { readonly outages: readonly OutageRow[] }): VNode | null =>
  outages.length === 0 ? null : (
    <section class="card problems outages critical" aria-label="Outages">
      <ul>
        {outages.map((outage) => (
          <Outage key={outage.id} outage={outage} />
        ))}
      </ul>
    </section>
  );
