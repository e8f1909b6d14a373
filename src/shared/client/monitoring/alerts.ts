/** Alerts: webhooks that receive the cluster's problems. */
import type { AlertType } from '../../model/monitoring/alerts.ts';
import { durationOf } from '../../model/time.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import type { AddAlertResponse, Alert, AlertStatus } from '../../wire/gen/alerts.ts';
import type { Cluster } from '../cluster.ts';
import { requireFeature } from '../features.ts';

export type AlertOptions = {
  readonly name: string;
  readonly url: string;
  /** Default: `json`. */
  readonly type?: AlertType | undefined;
  /** How long a problem must last before it is sent. Default: 2 minutes. */
  readonly afterMs?: number | undefined;
  /** The problem codes to send. Default: all. */
  readonly only?: readonly string[] | undefined;
  /** The interval of the messages that are sent while there is no problem. Default: none, or 1 minute for a `monitor`. */
  readonly heartbeatMs?: number | undefined;
};

/** If the leader does not know the call, the error says why. */
async function explained<T>(cluster: Cluster, call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) await requireFeature(cluster, 'alerts');
    throw error;
  }
}

/** The result's `signingKey` verifies the messages of the type `json`. It cannot be read again. */
export async function addAlert(
  cluster: Cluster,
  { afterMs, heartbeatMs, ...settings }: AlertOptions,
): Promise<AddAlertResponse> {
  await requireFeature(cluster, 'alerts', 'managers');
  return await cluster.alerts.AddAlert({
    ...settings,
    after: afterMs === undefined ? undefined : durationOf(afterMs),
    heartbeat: heartbeatMs === undefined ? undefined : durationOf(heartbeatMs),
  });
}

/** Ordered by name. */
export async function listAlerts(cluster: Cluster): Promise<readonly AlertStatus[]> {
  return (await explained(cluster, cluster.alerts.ListAlerts({}))).alerts;
}

/** Sends a test message. @throws RpcError FailedPrecondition with the reason if it is not delivered */
export async function testAlert(cluster: Cluster, name: string): Promise<void> {
  await explained(cluster, cluster.alerts.TestAlert({ name }));
}

export async function muteAlert(cluster: Cluster, name: string, forMs: number): Promise<Alert> {
  const request = { name, duration: durationOf(forMs) };
  return (await explained(cluster, cluster.alerts.MuteAlert(request))).alert;
}

export async function unmuteAlert(cluster: Cluster, name: string): Promise<void> {
  await explained(cluster, cluster.alerts.UnmuteAlert({ name }));
}

export async function removeAlert(cluster: Cluster, name: string): Promise<void> {
  await explained(cluster, cluster.alerts.RemoveAlert({ name }));
}
