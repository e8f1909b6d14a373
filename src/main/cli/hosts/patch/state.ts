/** What `cluster patch` reads from the cluster, for its plan and during every wait. */
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { Code, unless } from '../../../../shared/rpc/errors.ts';
import type { DnsHost } from '../../../../shared/wire/gen/dns.ts';
import type { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { CommandError } from '../../command-error.ts';
import { CALL, type Health, readHealth } from '../readiness.ts';
import { readOrdinary } from '../../without-previews.ts';

export type State = Health & {
  readonly services: readonly Service[];
  readonly conditions: readonly ServiceCondition[];
  readonly tasks: readonly Task[];
  readonly volumes: readonly NamedVolume[];
  /** The hosts whose DNS records the cluster manages. */
  readonly dnsHosts: readonly DnsHost[];
};

export async function readState(cluster: Cluster): Promise<State> {
  const { control, problems, volumes, dns } = cluster;
  const [health, { services }, { tasks }, judged, listed, managed, isOrdinary] = await Promise.all([
    readHealth(cluster),
    control.ListServices({}, CALL),
    control.ListTasks({}, CALL),
    unless(Code.UNIMPLEMENTED, problems.ListServiceConditions({}, CALL)),
    unless(Code.UNIMPLEMENTED, volumes.ListNamedVolumes({}, CALL)),
    unless(Code.UNIMPLEMENTED, dns.ListHosts({}, CALL)),
    readOrdinary(cluster, CALL),
  ]);
  if (judged === undefined || listed === undefined || managed === undefined) {
    throw new CommandError(
      'cannot patch the cluster: the leader is a Docker Engine; run "skein takeover" first',
    );
  }
  const { conditions } = judged;
  return {
    ...health,
    services: services.filter(isOrdinary.service),
    tasks: tasks.filter(isOrdinary.task),
    conditions,
    volumes: listed.volumes.filter(isOrdinary.volume),
    dnsHosts: managed.hosts,
  };
}

/** The tasks of services that a node has been given, and that have not ended. */
export const tasksOn = ({ tasks }: State, { id }: Node): readonly Task[] =>
  tasks.filter(
    ({ nodeId, serviceId, status: { state } }) =>
      nodeId === id &&
      serviceId !== '' &&
      state >= TaskState.ASSIGNED &&
      state <= TaskState.RUNNING,
  );
