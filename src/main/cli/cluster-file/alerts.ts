/** `alerts`. There is no call that updates one, so a change replaces it. */
import assert from 'node:assert/strict';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { listAlerts, removeAlert } from '../../../shared/client/monitoring/alerts.ts';
import { ALERT_TYPES } from '../../../shared/model/monitoring/alerts.ts';
import { durationMs, durationText } from '../../../shared/model/time.ts';
import { durationOf } from '../../../shared/spec/syntax/quantities.ts';
import { keys, text, word } from '../../../shared/stack/source/shapes.ts';
import type { AddAlertRequest, Alert } from '../../../shared/wire/gen/alerts.ts';
import { AFTER_DEFAULT_MS } from '../../status/alerts/core/planner.ts';
import { settingsProblem } from '../../status/alerts/settings.ts';
import type { Clients } from '../connection.ts';
import { heartbeatWarning } from '../present/object-warnings.ts';
import { refuseIf } from './checks.ts';
import { asFlags, type Fields, namedObjects, sortedSet, words } from './named-objects.ts';
import { fileArgument, placeholder, readSecret, reference } from './secrets.ts';
import { converted } from './section.ts';

const duration = converted(text('a duration'), durationOf);

const fieldsOf = ({ type, after, only, heartbeat }: Alert | AddAlertRequest): Fields => ({
  type,
  after: after === undefined || durationMs(after) === AFTER_DEFAULT_MS ? '' : durationText(after),
  only: sortedSet(only),
  heartbeat: heartbeat === undefined ? '' : durationText(heartbeat),
});

export const alerts = namedObjects({
  noun: 'alert',
  keys: keys(
    {
      type: word(...ALERT_TYPES),
      url: reference,
      after: duration,
      only: words,
      heartbeat: duration,
    },
    ['url'],
  ),
  removal: ['alert', 'rm'],
  list: async (cluster: Clients) => (await listAlerts(cluster)).map(({ alert }) => alert),
  nameOf: ({ name }) => name,
  fieldsOf,
  exported: ({ name }, fields) => ({ ...fields, url: placeholder('alert', name, 'url') }),
  draft: async (wanted, stored) => {
    const { name, type = 'json', after, only = [], heartbeat } = wanted;
    assert(wanted.url !== undefined);
    const secret = await readSecret(wanted.url);
    const url = secret.text?.trim() ?? 'https://example.invalid';
    const request = { name, url, type, after, only, heartbeat };
    refuseIf(settingsProblem(request));
    const fields = fieldsOf(request);
    const command = skeinCommand(
      'alert',
      'add',
      name,
      ...asFlags({ ...fields, url_file: fileArgument(secret) }),
    );
    const removal = skeinCommand('alert', 'rm', name);
    const isSigned = stored !== undefined && [stored.type, type].includes('json');
    return {
      fields,
      secrets: [secret],
      note: `url not compared; to change it, run "${removal}" and apply again`,
      remark:
        type === 'json'
          ? `its signing key is not shown; to get one, run "${removal}" and "${command}"`
          : undefined,
      manual: isSigned
        ? { reason: 'a JSON alert has a signing key that is shown only once', command }
        : undefined,
      danger: stored && 'the alert is replaced, which ends a mute and sends open problems again',
      run: async ({ cluster, err }) => {
        await requireFeature(cluster, 'alerts', 'managers');
        if (stored !== undefined) await removeAlert(cluster, name);
        await cluster.alerts.AddAlert(request);
        err(heartbeatWarning(type, heartbeat && durationMs(heartbeat)));
      },
    };
  },
});
