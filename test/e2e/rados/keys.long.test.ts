/** Keys that this host's librados cannot parse. It fails before it contacts a monitor, so no Ceph runs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readsAes256k } from '../../../src/blocker/index.ts';
import { loadBinding } from '../../../src/blocker/rados/binding.ts';
import { AES_KEY, AES256K_KEY } from '../../support/ceph-keys.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { newCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';

async function startWith(setting: string, content: string): Promise<void> {
  const [conf, file] = ['ceph.conf', 'key'].map((name) => join(temporaryDirectory(), name)) as [string, string];
  writeFileSync(file, content, { mode: 0o600 });
  writeFileSync(conf, `[global]\nmon host = [v2:127.0.0.1:1]\n${setting} = ${file}\n`);
  await (await newCluster()).up('--nodes', '1', '--store', 'rados', '--ceph-conf', conf);
}

requireTools(CEPH_TOOLS)('a node whose key librados cannot parse', () => {
  it.for([
    ['keyring', `[client.admin]\n\tkey = ${AES256K_KEY}\n`],
    ['keyfile', AES256K_KEY],
  ] as const)(
    'exits with the type of the key in its %s, and the version of librados',
    async ([setting, content], { skip }) => {
      const version = loadBinding().libradosVersion();
      expect(await run('rados', ['--version'])).toContain(`version ${version} `);
      skip(readsAes256k(version), 'this librados reads the type');
      await expect(startWith(setting, content)).rejects.toThrow(
        new RegExp(`type aes256k, which this host's librados ${version} cannot read.*install librados 19`, 's'),
      );
    },
  );

  it('exits with the path of a damaged keyring', async () => {
    await expect(startWith('keyring', `[client.admin]\n\tkey = ${AES_KEY.slice(0, 20)}\n`)).rejects.toThrow(
      /cannot parse Ceph's keyring \S+\/key/,
    );
  });
});
