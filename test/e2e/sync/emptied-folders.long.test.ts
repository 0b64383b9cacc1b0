/** The end of a folder link, with a real index and real clients. */
import { expect, it } from 'vitest';
import { requestObject, serveObjects, USER } from '../../../chaos/process/file-service.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';

const FILES = 300;

requireTools(['rclone'])('a folder link', () => {
  it('ends when rclone or a bulk delete removes or renames its folder', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const service = await serveObjects(cluster, 'box');
    const { authUrls, storageUrls, key, s3, token } = service;
    const request = async (method: string, name: string, headers = {}) => {
      const response = await requestObject(service, 0, `box/${name}`, { method, headers, timeoutMs: 60_000 });
      if (typeof response === 'string' || response.status >= 300) throw new Error(`${method} ${name} has failed`);
      return response;
    };
    const swift = `:swift,auth='${authUrls[0]}',user='${USER}',key=${key}:box`;
    const keys = `access_key_id='${s3!.accessKey}',secret_access_key='${s3!.secretKey}'`;
    const overS3 = `:s3,provider=Other,endpoint='${new URL(authUrls[0]!).origin}',${keys}:box`;
    const rclone = (...args: string[]) => run('rclone', ['--config=', ...args], { environment: { AWS_CA_BUNDLE: '' } });
    const namesIn = (folder: string, stride = 1) =>
      Array.from({ length: FILES }, (_, each) => `${folder}/${1000 + ((each * stride) % FILES)}`);
    const deleteAll = (stride: number) => (folder: string) =>
      fetch(`${storageUrls[0]}?bulk-delete`, {
        method: 'POST',
        headers: { 'x-auth-token': token },
        body: namesIn(`box/${folder}`, stride).join('\n'),
      }).then((response) => response.text());
    const removals = {
      ascending: deleteAll(1),
      descending: deleteAll(FILES - 1),
      scattered: deleteAll(113),
      purged: (folder: string) => rclone('purge', `${overS3}/${folder}`),
      renamed: (folder: string) => rclone('moveto', `${swift}/${folder}`, `${swift}/elsewhere`),
    };
    for (const [folder, remove] of Object.entries(removals)) {
      await forEachBounded([`${folder}/`, `${folder}/empty/`, ...namesIn(folder)], 16, (name) =>
        request('PUT', name, name.endsWith('/') ? { 'content-type': 'application/directory' } : {}),
      );
      await request('POST', `${folder}/?update`, { 'x-object-public': 'folder' });
      const url = `${(await request('HEAD', `${folder}/`)).headers.get('x-object-public')}/1000`;
      expect((await fetch(url)).status, folder).toBe(200);
      await remove(folder);
      await request('PUT', `${folder}/1000`);
      expect((await fetch(url)).status, folder).toBe(404);
    }
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  });
});
