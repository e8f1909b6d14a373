/** The container labels that store a service's access to its host. */
import { label } from './label.ts';

export const HOST = {
  hostPrivileged: label('com.skein.host.privileged', ['container'], {
    value: '`true`',
    meaning: '`privileged`',
  }),
  hostPid: label('com.skein.host.pid', ['container'], {
    value: '`host`, `service:NAME`',
    meaning: '`pid`',
  }),
  hostUserns: label('com.skein.host.userns', ['container'], {
    value: '`host`',
    meaning: '`userns_mode`',
  }),
  hostIpc: label('com.skein.host.ipc', ['container'], {
    deployer: ['none', 'private'],
    value: '`host`, `private`, `shareable`, `none`, `service:NAME`',
    meaning: '`ipc`',
  }),
  hostNetwork: label('com.skein.host.network', ['container'], {
    deployer: ['none'],
    value: '`none`, `service:NAME`',
    meaning: '`network_mode`',
  }),
  hostCpuset: label('com.skein.host.cpuset', ['container'], {
    value: 'CPU numbers: `0-3,8`',
    meaning: '`cpuset`',
  }),
  hostDevice: label('com.skein.host.device.', ['container'], {
    suffix: 'TARGET',
    value: '`PERMISSIONS:SOURCE`, such as `rwm:/dev/ttyUSB0`',
    meaning: '`devices`',
  }),
  hostRequest: label('com.skein.host.request.', ['container'], {
    suffix: 'NUMBER',
    value: 'A device request as a query string: `driver=nvidia&count=1&capability=gpu`',
    meaning: '`gpus`',
  }),
};
