/** The `NodeUsage` service, which a node serves on its links. */
import { readConnectionTable } from '../../../shared/host/connection-table.ts';
import { isValidWindow } from '../../../shared/model/monitoring/usage.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import {
  type GetNodeDisksResponse,
  GetNodeHistoryRequest,
  GetNodeUsageResponse,
  type LogLoss,
} from '../../../shared/wire/gen/usage.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Disks } from './disks.ts';
import type { Telemetry } from './thread.ts';

type Kills = () => Pick<GetNodeDisksResponse, 'oomKills' | 'watchdogKillMs'>;

const NO_KILLS: Kills = () => ({ oomKills: [], watchdogKillMs: 0 });

const hostReport = async (
  disks: Disks,
  logLoss: LogLoss | undefined,
  kills: Kills,
): Promise<GetNodeDisksResponse> => ({
  disks: await disks.read(),
  lowDisks: disks.low,
  nowMs: Date.now(),
  clockStepMs: Math.round(Date.now() - performance.timeOrigin - performance.now()),
  logLoss,
  connectionTable: readConnectionTable(),
  ...kills(),
});

async function history(telemetry: Telemetry, request: GetNodeHistoryRequest) {
  if (!isValidWindow(request, request.ids.length)) {
    throw new RpcError(Code.INVALID_ARGUMENT, 'invalid range of usage history');
  }
  if (!telemetry.isStarted) return { series: [] };
  const message = GetNodeHistoryRequest.encode(request);
  return new Encoded(await telemetry.calls.call('usageHistory', message));
}

export const nodeUsageService = (telemetry: Telemetry, kills = NO_KILLS): Implementation =>
  implement('NodeUsage', {
    async GetNodeUsage() {
      const [message, disks] = await Promise.all([
        telemetry.calls.call('usage', undefined),
        telemetry.disks.read(),
      ]);
      return { ...GetNodeUsageResponse.decode(message), disks };
    },
    GetNodeHistory: (request) => history(telemetry, request),
    GetNodeDisks: () => hostReport(telemetry.disks, telemetry.logLoss.current, kills),
  });

/** For a node without an executor. It has no tasks, but can be an entry node, and a manager stops when its disk is full. */
export const diskUsageService = (
  telemetry: Telemetry,
  disks: Disks,
  kills: Kills,
): Implementation =>
  implement('NodeUsage', {
    GetNodeUsage: async () => GetNodeUsageResponse.create({ disks: await disks.read() }),
    GetNodeHistory: (request) => history(telemetry, request),
    GetNodeDisks: () => hostReport(disks, undefined, kills),
  });
