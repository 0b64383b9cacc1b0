/** `archipelago ganeti …` */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';

/** The only directory in Ganeti's provider search path that no package owns. */
const DEFAULT_DIRECTORY = '/usr/local/lib/ganeti/extstorage';

export function addGanetiCommands(program: Command, session: CliSession): void {
  const ganeti = addGroup(program, 'ganeti', 'Set up volumes as Ganeti instance disks');
  addLeaf<{ dir: string }>(ganeti, session, {
    usage: 'install',
    hostOnly: true,
    summary: 'Install the `archipelago` ExtStorage provider on this host',
    details:
      'Run it on every Ganeti node. The provider connects to the Archipelago node on the same host; ' +
      "install it again if that node's admin socket moves.",
    options: [new Option('--dir <dir>', "a directory in Ganeti's ExtStorage search path").default(DEFAULT_DIRECTORY)],
    examples: ['ganeti install', 'ganeti install --dir /srv/ganeti/extstorage --socket /run/archipelago/n1/admin.sock'],
    async run({ options, client }) {
      const { socketPath } = await client();
      const { installProvider } = await import('../../integrations/ganeti/install.ts');
      const directory = installProvider(resolve(options.dir), socketPath);
      const next = `gnt-instance add -t ext --disk 0:size=10g,provider=archipelago …`;
      return {
        json: { directory, socket: socketPath },
        text: `Installed in ${directory}, for the node at ${socketPath}. To create an instance with a disk:\n  ${next}`,
      };
    },
  });
}
