/** Nomad as a subject: one agent that is both server and client, with its state on disk like the others'. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import {
  closeSync,
  globSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { processesOf } from '../../test/support/processes.ts';
import { killMarked } from '../../test/support/programs.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { type Host, IMAGE, TIMEOUT_MS } from './host.ts';
import { COMMAND, type Service, type Subject } from './subject.ts';
import { UPDATE } from './targets.ts';

function agentConfig({ directory, engine }: Host): string {
  return `
    data_dir             = "${join(directory, 'nomad', 'data')}"
    bind_addr            = "127.0.0.1"
    disable_update_check = true
    advertise {
      http = "127.0.0.1"
      rpc  = "127.0.0.1"
      serf = "127.0.0.1"
    }
    server {
      enabled          = true
      bootstrap_expect = 1
    }
    client {
      enabled           = true
      servers           = ["127.0.0.1"]
      network_interface = "eth0"
      # Every task must reserve both, and the other subjects reserve nothing.
      cpu_total_compute = 200000
      memory_total_mb   = 65536
      options = {
        "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
        "driver.allowlist"     = "docker"
      }
    }
    consul {
      auto_advertise   = false
      server_auto_join = false
      client_auto_join = false
    }
    plugin "docker" {
      config {
        endpoint = "unix://${engine.socketPath}"
        gc {
          image = false
        }
      }
    }
  `;
}

/**
 * A Nomad job with the same settings as the other orchestrators: no restart delay, and no wait
 * between the batches of an update.
 */
function jobFile({ name, replicas }: Service, revision: number): string {
  const [command, ...args] = COMMAND;
  return `
    job "${name}" {
      group "main" {
        count = ${replicas}
        restart {
          delay = "0s"
        }
        update {
          max_parallel     = ${UPDATE.parallelism}
          health_check     = "task_states"
          min_healthy_time = "0s"
        }
        ephemeral_disk {
          size = 10
        }
        task "main" {
          driver = "docker"
          config {
            image   = "${IMAGE}"
            command = "${command}"
            args    = ${JSON.stringify(args)}
          }
          env {
            REVISION = "${revision}"
          }
          logs {
            max_files     = 1
            max_file_size = 1
          }
          resources {
            # Becomes the container's CPU shares. This is Docker's default.
            cpu    = 1024
            memory = 256
          }
        }
      }
    }
  `;
}

/** Nomad's cgroups have fixed names, so they are left alone while another Nomad runs on this machine. */
function removeCgroups(): void {
  if (processesOf('nomad agent').length > 0) return;
  const cgroups = globSync('/sys/fs/cgroup/{*/nomad,nomad.slice}/**/cgroup.procs');
  const deepestFirst = cgroups.toSorted((a, b) => b.length - a.length);
  for (const file of deepestFirst) rmdirSync(join(file, '..'));
}

export async function startNomad(host: Host, program: string, undo: Undo): Promise<Subject> {
  const directory = join(host.directory, 'nomad');
  mkdirSync(directory);
  writeFileSync(join(directory, 'agent.hcl'), agentConfig(host));
  const logFile = join(directory, 'agent.log');
  const log = openSync(logFile, 'a');
  const [nsenter = '', ...namespace] = host.namespace.prefix;
  const command = [...namespace, program, 'agent', `-config=${join(directory, 'agent.hcl')}`];
  // Nomad's helper processes put their sockets in TMPDIR, and the cleanup finds them by this
  // variable.
  const env = { PATH: process.env['PATH'], TMPDIR: directory, CHECKPOINT_DISABLE: '1' };
  const agent = spawn(nsenter, command, { stdio: ['ignore', log, log], env });
  closeSync(log);
  const { pid } = agent;
  assert(pid !== undefined, 'cannot start nomad');
  // Kill the helper processes too: each task has two, which outlive the agent.
  undo.add("end Nomad's processes", () => {
    agent.kill('SIGKILL');
    killMarked(`TMPDIR=${directory}`);
    removeCgroups();
  });
  const cli = (topic: string, verb: string, ...rest: readonly string[]): Promise<string> =>
    host.run(program, topic, verb, '-address=http://127.0.0.1:4646', ...rest);
  const hasExited = (): boolean => (agent.exitCode ?? agent.signalCode) !== null;
  await until('nomad is ready', TIMEOUT_MS, async () => {
    return hasExited() || /\bready\b/.test(await cli('node', 'status'));
  });
  if (hasExited()) throw new Error(`cannot start nomad\n${readFileSync(logFile, 'utf8')}`);
  const submit = (service: Service, revision: number): Promise<string> => {
    writeFileSync(join(directory, 'job.hcl'), jobFile(service, revision));
    return cli('job', 'run', '-detach', join(directory, 'job.hcl'));
  };
  const [version = ''] = (await host.run(program, 'version')).split('\n');
  return {
    name: 'nomad',
    version,
    host,
    pid,
    create: (service) => submit(service, 1),
    update: (service) => submit(service, 2),
    remove: ({ name }) => cli('job', 'stop', '-detach', '-purge', name),
  };
}
