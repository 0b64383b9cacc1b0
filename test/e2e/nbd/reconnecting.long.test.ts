/** Clients that reconnect while their node is down must wait, and their guests must see only a pause. */
import { connect, type Socket } from 'node:net';
import { expect } from 'vitest';
import { bootSector, problemsOfDisk, problemsOfReports, SECTOR_BYTES } from '../../../chaos/process/qemu/guest.ts';
import { TravellingGuest } from '../../../chaos/process/qemu/travel.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const KILLS = 3;
const NUMBERS = 30;

/** Returns the first bytes of the server's greeting, or the reason why there is none. */
function greeting(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket: Socket = connect(path);
    socket.once('data', (data) => {
      socket.destroy();
      resolve(data.toString('latin1', 0, 8));
    });
    socket.once('error', ({ message }) => resolve(message));
    socket.once('end', () => resolve('closed without a greeting'));
  });
}

daemonTest('a client that connects during a data process restart waits for the new process', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const { nbdSocket } = cluster.node('n1');
  for (let kill = 0; kill < KILLS; kill++) {
    const before = await cluster.killData('n1');
    await eventually('the old data process is gone', () => cluster.dataPid('n1') !== before);
    const greetings: string[] = [];
    while (cluster.dataPid('n1') === null) greetings.push(await greeting(nbdSocket));
    greetings.push(await greeting(nbdSocket));
    expect(new Set(greetings)).toEqual(new Set(['NBDMAGIC']));
  }
});

requireTools(['qemu-system-x86_64'])('a guest with a reconnect delay', () => {
  daemonTest('continues while its node and the owner are killed, restarted and stopped', async () => {
    const cluster = await startCluster();
    await cluster.json('volume', 'create', 'disk', '--size', '256M', '--block-size', '64K');
    const client = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await client.write(0, bootSector(), { fua: true });
    await client.close();
    const disk = { socket: cluster.node('n1').nbdSocket, exportName: 'disk', reconnectSeconds: 300 };
    const guest = await TravellingGuest.boot(atTestEnd, temporaryDirectory(), 'vm', disk);
    await guest.progress(NUMBERS);
    await cluster.killData('n1');
    await guest.progress(NUMBERS);
    for (const node of cluster.names) {
      await cluster.migrate('disk', node);
      await cluster.kill(node);
      if (node !== 'n1') await guest.progress(NUMBERS);
      await cluster.start(node);
      await guest.progress(NUMBERS);
      await cluster.terminate(node);
      await cluster.start(node);
      await guest.progress(NUMBERS);
    }
    await guest.end();
    const reports = guest.reports();
    expect(problemsOfReports(reports)).toEqual([]);
    const reader = await NbdClient.connect(cluster.uri('disk', 'n2'));
    const content = Buffer.from(await reader.read(0, (reports.length + 64) * SECTOR_BYTES));
    await reader.close();
    expect(problemsOfDisk(content, reports.length)).toEqual([]);
  });
});
