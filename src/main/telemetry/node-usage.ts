/** The `NodeUsage` service, which a node serves on its links. */
import { isValidWindow } from '../../shared/model/usage.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { Encoded } from '../../shared/rpc/service.ts';
import { GetNodeHistoryRequest, GetNodeUsageResponse } from '../../shared/wire/gen/usage.ts';
import { implement, type Implementation } from '../rpc/service.ts';
import type { Disks } from './disks.ts';
import type { Telemetry } from './thread.ts';

export const nodeUsageService = (telemetry: Telemetry): Implementation =>
  implement('NodeUsage', {
    async GetNodeUsage() {
      const [message, disks] = await Promise.all([
        telemetry.calls.call('usage', undefined),
        telemetry.disks.read(),
      ]);
      return { ...GetNodeUsageResponse.decode(message), disks };
    },
    async GetNodeHistory(request) {
      if (!isValidWindow(request, request.ids.length)) {
        throw new RpcError(Code.INVALID_ARGUMENT, 'invalid range of usage history');
      }
      if (!telemetry.isStarted) return { series: [] };
      const message = GetNodeHistoryRequest.encode(request);
      return new Encoded(await telemetry.calls.call('usageHistory', message));
    },
    GetNodeDisks: async () => ({ disks: await telemetry.disks.read() }),
  });

/** For a node without an executor. It samples nothing, but a manager stops when its disk is full. */
export const diskUsageService = (disks: Disks): Implementation =>
  implement('NodeUsage', {
    GetNodeUsage: async () => GetNodeUsageResponse.create({ disks: await disks.read() }),
    GetNodeHistory: () => ({ series: [] }),
    GetNodeDisks: async () => ({ disks: await disks.read() }),
  });
