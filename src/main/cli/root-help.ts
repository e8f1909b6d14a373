/** `skein --help`: the daily commands, then every top-level command and topic by purpose. */
import assert from 'node:assert/strict';
import { Help } from '@oclif/core';

/** Commands as they are typed. Each is also in a group, by itself or through its topic. */
export const DAILY_COMMANDS: readonly string[] = [
  'deploy',
  'stack diff',
  'rollback',
  'problems',
  'service ls',
  'service ps',
  'service restart',
  'logs',
  'exec',
  'run',
  'node ls',
  'console',
];

/** Every visible top-level command and topic is in exactly one group. */
export const GROUPS: Readonly<Record<string, readonly string[]>> = {
  Applications: ['deploy', 'rollback', 'stack', 'service', 'env', 'secret', 'config'],
  Images: ['build', 'image', 'registry'],
  Traffic: ['route', 'cert', 'dns', 'network'],
  Data: ['volume', 'backup'],
  Monitoring: ['problems', 'console', 'logs', 'events', 'top', 'info', 'alert', 'metrics'],
  Tasks: ['ps', 'task', 'exec', 'run', 'cp', 'port-forward'],
  'Servers and access': ['cluster', 'node', 'doctor', 'rebalance', 'takeover', 'context', 'token'],
  'On this host': ['up', 'down', 'manager', 'worker', 'companion', 'leave'],
};

export class GroupedHelp extends Help {
  protected override showRootHelp(): Promise<void> {
    const sections = Object.entries({ 'Daily commands': DAILY_COMMANDS, ...GROUPS });
    const blocks = [
      this.formatRoot(),
      ...sections.map(([title, names]) => this.#list(title, names)),
      '"..." marks a command with subcommands. Run "skein COMMAND --help" for details.',
    ];
    this.log(blocks.join('\n\n'));
    return Promise.resolve();
  }

  #list(title: string, names: readonly string[]): string {
    const rows = names.map((name) => this.#row(name));
    return this.section(
      title.toUpperCase(),
      this.renderList(rows, { indentation: 2, spacer: '\n' }),
    );
  }

  #row(name: string): [name: string, summary: string | undefined] {
    const id = name.replaceAll(' ', ':');
    const command = this.config.findCommand(id);
    if (command !== undefined) return [name, this.summary(command)];
    const topic = this.config.findTopic(id);
    assert(topic !== undefined, `"${name}" is neither a command nor a topic`);
    return [`${name} ...`, topic.description];
  }
}
