/** Many accounts with one user each, and a client for each of their keys. */
import { randomBytes } from 'node:crypto';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { forEachBounded, type IssuedKey } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { ObjectClient } from './client.ts';
import { S3Client } from './s3-client.ts';

const PARALLEL = 16;

/**
 * Each account gets the object `small/0`, and each key reads it once. The clients of a protocol share their
 * connections, and consecutive ones belong to different users.
 */
export async function createTenants(cluster: Cluster, users: number, keys: number, objectBytes: number) {
  const admin = new AdminClient(cluster.nodes[0]!.adminSocket, systemClock);
  const { signal } = new AbortController();
  const clients = { Swift: new Array<ObjectClient>(users * keys), S3: new Array<S3Client>(users * keys) };
  const addUser = async (place: number) => {
    const account = `tenant${place}`;
    const first = await admin.request('addUser', { body: { account, user: 'admin' } });
    for (let number = 0; number < keys; number++) {
      const created = number === 0 ? null : await clients.Swift[place]!.ask('PUT', `../keys/key${number}`);
      const { key, s3 } = created === null ? first : (JSON.parse(String(created.body)) as IssuedKey);
      const swift = new ObjectClient(PARALLEL, clients.Swift[0]);
      const signer = new S3Client({ ...s3!, endpoint: first.s3!.endpoint! }, signal, clients.S3[0]);
      await swift.signInWhenUp(first.authUrl!, `${account}:admin`, key);
      if (number === 0) {
        await swift.ask('PUT', 'small');
        await swift.ask('PUT', 'small/0', randomBytes(objectBytes));
      }
      clients.Swift[number * users + place] = swift;
      clients.S3[number * users + place] = signer;
    }
  };
  await addUser(0);
  await forEachBounded(Array(users - 1).keys(), PARALLEL, (place) => addUser(place + 1));
  await forEachBounded([...clients.Swift, ...clients.S3], PARALLEL, (client) => client.ask('GET', 'small/0'));
  return clients;
}
