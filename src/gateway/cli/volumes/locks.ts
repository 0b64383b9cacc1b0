/** `archipelago volume open`, `close`, `lock` and `unlock`. They apply to the node that receives the request. */
import { type Command, Option } from 'commander';
import type { LockView } from '../../../api/admin.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';

export function addLockCommands(volume: Command, session: CliSession): void {
  addLeaf<{ shared?: true; sticky?: true; force?: true }>(volume, session, {
    usage: 'open <volume>',
    actsOnNode: true,
    summary: 'Open a volume for exclusive write access from one node',
    details:
      'Opening is optional: by default, clients on all nodes can write to a volume. After an exclusive open, ' +
      'clients on other nodes can only read. --shared downgrades the open without interrupting I/O. Another node ' +
      'can open the volume once this node has closed it, restarted or failed; with --sticky, only after it has ' +
      'closed it.',
    options: [
      new Option('--shared', 'allow other nodes to write too'),
      new Option('--sticky', 'keep the volume open until it is closed, even if the node restarts or fails'),
      new Option('--force', "break other nodes' opens and locks, and return once those nodes are fenced"),
    ],
    examples: [
      'volume open disk1 --node n1',
      'volume open disk1 --shared --node n1',
      'volume open disk1 --sticky --force --node n2',
    ],
    async run({ args, options, api }) {
      const { shared = false, sticky, force } = options;
      const view = await api('openVolume', { name: checkedName(args[0]!), body: { shared, sticky, force } });
      return { json: view, text: lockLine(view) };
    },
  });
  addLeaf<{ ifOpen?: true }>(volume, session, {
    usage: 'close <volume>',
    actsOnNode: true,
    summary: 'Close a volume that a node has opened',
    options: [new Option('--if-open', 'succeed if the node does not have the volume open')],
    examples: ['volume close disk1 --node n1'],
    async run({ args, options, api }) {
      const view = await api('closeVolume', { name: checkedName(args[0]!), query: { ifOpen: options.ifOpen } });
      return { json: view, text: lockLine(view) };
    },
  });
  addLeaf(volume, session, {
    usage: 'lock <volume>',
    actsOnNode: true,
    summary: 'Lock a volume to one node until it is unlocked',
    details:
      'Like an exclusive open, but it also pins ownership: ' +
      'the volume cannot be migrated, and does not fail over if the node fails.',
    examples: ['volume lock disk1 --node n1'],
    async run({ args, api }) {
      const view = await api('lockVolume', { name: checkedName(args[0]!) });
      return { json: view, text: lockLine(view) };
    },
  });
  addLeaf<{ force?: true }>(volume, session, {
    usage: 'unlock <volume>',
    actsOnNode: true,
    summary: 'Release the lock on a volume',
    options: [new Option('--force', "break another node's lock; that node is fenced until it opens the volume again")],
    examples: ['volume unlock disk1 --node n1', 'volume unlock disk1 --force'],
    async run({ args, options, api }) {
      const view = await api('unlockVolume', { name: checkedName(args[0]!), body: { force: options.force === true } });
      return { json: view, text: lockLine(view) };
    },
  });
}

function lockLine({ name, mode, holder, nodes, sticky, fenced }: LockView): string {
  const out = fenced.length > 0 ? ` Fenced until reopened: ${fenced.join(', ')}.` : '';
  if (mode === null) return `'${name}' is not open.${out}`;
  const kept = sticky.length > 0 ? ` Sticky (survives restarts) at: ${sticky.join(', ')}.` : '';
  if (mode === 'shared') return `'${name}' is open at ${nodes.join(', ')}.${kept}${out}`;
  return `'${name}' is ${mode === 'locked' ? 'locked by' : 'open exclusively at'} ${holder}.${kept}${out}`;
}
