/** Skein's own records on tasks and containers. */
import { label } from './label.ts';

export const TASKS = {
  successionPorts: label('com.skein.succession.ports', ['task', 'container'], {
    meaning:
      'The ports on which it must [listen](../reference/deploy-rules.md#when-a-new-task-is-ready)',
  }),
  successionHttp: label('com.skein.succession.http', ['task', 'container'], {
    meaning: 'The ports on which it must also reply',
  }),
  successionAnywhere: label('com.skein.succession.anywhere', ['task', 'container'], {
    meaning: 'Any one port will do',
  }),
  successionRequired: label('com.skein.succession.required', ['task', 'container'], {
    meaning:
      'It fails without those ports. In a move, it lists the routed ports that must answer without a 5xx status',
  }),
  successionTrial: label('com.skein.succession.trial', ['task', 'container'], {
    meaning:
      'Old tasks served while it started. It got no [early checks](../reference/health-check-rules.md#early-checks), unless the value is `passed`',
  }),
  preview: label('com.skein.preview', ['task', 'container'], {
    meaning:
      'It belongs to a preview, and [yields to other stacks](../reference/stack-rules.md#how-a-preview-yields-to-other-stacks). Only its node gets this label',
  }),
  exitedWaiting: label('com.skein.exited-waiting', ['task'], {
    meaning: 'It exited while a service that it may need was starting, which fails no update',
  }),
  finalFailure: label('com.skein.failed-in-deploy', ['task'], {
    meaning:
      'It failed, at any time, and its service has [no `restart`](../reference/health-check-rules.md#without-restart), so no task follows it',
  }),
  listened: label('com.skein.listened', ['task'], {
    meaning: 'It has listened on a port, so its service is restarted although it has no `restart`',
  }),
  movedFrom: label('com.skein.moved-from', ['task', 'container'], {
    meaning: 'The task that this one replaced in a [move](../deploy/placement.md#rebalance-tasks)',
  }),
  file: label('com.skein.file.', ['container'], {
    suffix: 'TARGET',
    deployer: true,
    meaning:
      "`owned`: the secret or config belongs to the container's user. `rw:NAME` or `ro:NAME`, with `,state` before the colon: the node also [keeps the file](../data/relative-bind-mounts.md#files-that-a-service-writes-to)",
  }),
  tmpfs: label('com.skein.tmpfs.', ['container'], {
    suffix: 'TARGET',
    deployer: true,
    meaning: 'The further options of a tmpfs',
  }),
  relabel: label('com.skein.relabel.', ['container'], {
    suffix: 'TARGET',
    meaning: '`z` or `Z` for a bind mount',
  }),
  gated: label('com.skein.gated', ['container'], {
    meaning:
      'The leader has made the task wait for its predecessors, so the node does not wait for other stopping tasks',
  }),
  migration: label('com.skein.migration', ['container'], {
    meaning:
      'The task is a migration, so it does not start on a single SQLite file that another task has open in WAL mode',
  }),
  firstUse: label('com.skein.first-use', ['container'], {
    meaning: 'The targets of the mounts on whose data no task had started',
  }),
  dataFrom: label('com.skein.data-from', ['container'], {
    meaning: 'The task whose written anonymous volumes this one takes over',
  }),
  interim: label('com.skein.interim', ['task'], {
    meaning: '`volume adopt` stopped it, so the anonymous volumes that it leaves are no problem',
  }),
  volumesLost: label('com.skein.volumes-lost', ['task', 'container'], {
    meaning: 'The container whose anonymous volumes it was to take over had been deleted',
  }),
  volumesFrom: label('com.skein.volumes-from', ['container'], {
    meaning:
      'The task whose [anonymous volumes](../data/relative-bind-mounts.md#anonymous-volumes) this one has taken over',
  }),
  anonymousVolumes: label('com.skein.anonymous-volumes', ['container'], {
    meaning: 'The names of the anonymous volumes that it has taken over',
  }),
  companion: label('com.skein.companion', ['container'], {
    meaning: "On a companion's container: a digest of its image and settings",
  }),
  keptFiles: label('com.skein.kept-files', ['task'], {
    meaning:
      "The containers' versions of files that sent ones have replaced, as a JSON list of paths",
  }),
  stateFiles: label('com.skein.state-files', ['task'], {
    meaning:
      'For each written state file, whether it is in WAL mode and when a log was last lost, as JSON',
  }),
  domainName: label('com.skein.domainname', ['container'], {
    deployer: true,
    meaning: "Compose's `domainname`",
  }),
  expose: label('com.skein.expose', ['container'], {
    deployer: true,
    meaning: 'The TCP ports of `expose` and `ports`, for a proxy that reads the Docker socket',
  }),
  retiring: label('com.skein.retiring', ['container'], {
    meaning: 'The container keeps a volume in use while Skein is uninstalled',
  }),
};
