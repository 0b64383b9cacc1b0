/** Log priorities and `systemctl reload` under real systemd. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { waitFor } from '../../support/wait.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';

requireTools(HOST_TOOLS)('the journal', () => {
  it('has the priority of each line of each process, and of a failed start', async () => {
    const host = await (await Hosts.create()).add({ npm: true, directory: '/srv' });
    await host.run(`
      cp /usr/local/lib/node_modules/archipelago/systemd/*.service /etc/systemd/system; systemctl daemon-reload
      archipelago up --nodes 1 --detach; archipelago down
      sed -i '1i logLevel = "debug"' archipelago-data/n1/node.toml
      systemctl start archipelago@n1
      archipelago account create demo`);
    const entries = async (filter = '') => {
      const output = await host.run(
        `journalctl --identifier=archipelago --identifier=archipelago-front --all --output=json ${filter}`,
      );
      return output.split('\n').map((line) => JSON.parse(line) as { PRIORITY: string; MESSAGE: string });
    };
    const logged = async () =>
      (await entries()).map(({ PRIORITY, MESSAGE }) => ({ priority: PRIORITY, ...JSON.parse(MESSAGE) }));
    const expectLine = (fields: object) =>
      waitFor(async () => expect(await logged()).toContainEqual(expect.objectContaining(fields)));
    await expectLine({ role: 'objects', priority: '6' });
    await expectLine({ role: 'front', priority: '6' });

    const pids = () =>
      host.run(
        'systemctl show --property=MainPID archipelago@n1 archipelago-front@n1; cat archipelago-data/n1/data.pid',
      );
    const before = await pids();
    await host.run('systemctl kill --signal=HUP archipelago-front@n1; systemctl reload archipelago@n1');
    await expectLine({ signal: 'SIGHUP', priority: '6' });
    expect(await pids()).toBe(before);

    // The data process writes to the front's stream. It logs a client that violates the NBD protocol.
    await host.run(
      'perl -MIO::Socket::UNIX -e \'$s = IO::Socket::UNIX->new("archipelago-data/n1/nbd.sock"); ' +
        'print $s "x" x 64; 1 while <$s>\'',
    );
    await expectLine({ role: 'data', priority: '4' });
    const { nodes } = JSON.parse(await host.run('archipelago cluster status --json'));
    await host.run(`kill -KILL ${nodes[0].pids.data[0]}`);
    await expectLine({ role: 'control', priority: '3' });
    const priorities: Record<number, string> = { 20: '7', 30: '6', 40: '4', 50: '3' };
    expect((await logged()).filter(({ level, priority }) => priority !== priorities[level])).toEqual([]);

    await host.run(
      'systemctl stop archipelago-front@n1; sed -i s/debug/loud/ archipelago-data/n1/node.toml; ' +
        'systemctl start --no-block archipelago-front@n1',
    );
    await waitFor(async () =>
      expect((await entries('--priority=err')).map(({ MESSAGE }) => MESSAGE)).toContainEqual(
        expect.stringMatching(/^error: .*'logLevel'/),
      ),
    );
  });
});
