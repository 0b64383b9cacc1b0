/** `archipelago ganeti …` */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';

/** One of those that Ganeti looks into, and the one that belongs to no package. */
const DEFAULT_DIRECTORY = '/usr/local/lib/ganeti/extstorage';

export function addGanetiCommands(program: Command, session: CliSession): void {
  const ganeti = addGroup(program, 'ganeti', "Volumes as disks of Ganeti's instances");
  addLeaf<{ dir: string }>(ganeti, session, {
    usage: 'install',
    summary: 'Install the ExtStorage provider `archipelago` on this host',
    details:
      'Ganeti wants it on every node. It asks the node of this host, and has to be installed again when the socket of that has moved.',
    options: [
      new Option('--dir <folder>', 'one of those that Ganeti looks for providers in').default(DEFAULT_DIRECTORY),
    ],
    examples: ['ganeti install', 'ganeti install --dir /srv/ganeti/extstorage --socket /run/archipelago/n1/admin.sock'],
    async run({ options, client }) {
      const { socketPath } = await client();
      const { installProvider } = await import('../../integrations/ganeti/install.ts');
      const directory = installProvider(resolve(options.dir), socketPath);
      const next = `gnt-instance add -t ext --disk 0:size=10g,provider=archipelago …`;
      return {
        json: { directory, socket: socketPath },
        text: `Installed in ${directory}, for the node at ${socketPath}. A first disk:\n  ${next}`,
      };
    },
  });
}
