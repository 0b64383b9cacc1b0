/** A host whose installation lacks the native cipher. */
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes, pattern } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { newCluster } from '../support/cluster.ts';
import { applyRemedy, finding, problems } from '../support/doctor.ts';

requireTools(['cc', 'npm'])('an encrypted node without the native cipher', () => {
  it('works and warns, and reads its data after the remedy', async () => {
    const copy = temporaryDirectory();
    for (const entry of ['bin', 'src', 'scripts', 'package.json'])
      cpSync(join(ROOT, entry), join(copy, entry), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
    const keyFile = join(copy, 'key');
    writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const cluster = await newCluster();
    cluster.launcher = join(copy, 'bin/archipelago.js');
    await cluster.up('--nodes', '1', '--key-file', keyFile);
    const logged = () => readFileSync(join(cluster.directory, 'n1/node.log'), 'utf8').match(/encryption is slow/g);
    const data = pattern(1, 20_480);
    await cluster.json('volume', 'create', 'disk', '--size', '8M');
    const writer = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await writer.write(1536, data);
    await writer.close();

    const found = await problems(cluster);
    expect(found).toEqual([finding('warning', 'store', 'Encryption is slow on node n1')]);
    expect(logged()).toHaveLength(1);

    await applyRemedy(found[0]!, /^npm /);
    await cluster.down();
    await cluster.up();
    expect(await problems(cluster)).toEqual([]);
    expect(logged()).toHaveLength(1);
    const reader = await NbdClient.connect(cluster.uri('disk', 'n1'));
    expectBytes(await reader.read(1536, data.length), data);
    await reader.close();
  });
});
