/** The fuzz targets. Their modules are loaded on demand. */
import type { FuzzTarget } from './oracle.ts';

type Entry = readonly [summary: string, load: () => Promise<FuzzTarget>];

const backups = () => import('./targets/backups.ts');
const backupIndex = () => import('./targets/backup-index.ts');
const diskCache = () => import('./targets/disk-cache.ts');
const images = () => import('./targets/images.ts');
const keystone = () => import('./targets/keystone.ts');
const links = () => import('./targets/links.ts');
const maps = () => import('./targets/maps.ts');
const metadata = () => import('./targets/metadata.ts');
const nbd = () => import('./targets/nbd.ts');
const nodeFiles = () => import('./targets/node-files.ts');
const platforms = () => import('./targets/platforms.ts');
const rbd = () => import('./targets/rbd.ts');
const registry = () => import('./targets/registry.ts');
const s3 = () => import('./targets/s3.ts');
const settings = () => import('./targets/settings.ts');
const signOn = () => import('./targets/sign-on.ts');
const store = () => import('./targets/store.ts');
const tenants = () => import('./targets/tenants.ts');
const writeLog = () => import('./targets/write-log.ts');

export const TARGETS: Readonly<Record<string, Entry>> = {
  'nbd-server': ['the options and requests of an NBD client', async () => (await nbd()).fuzzServer],
  'nbd-client': ['the replies of an NBD server', async () => (await nbd()).fuzzClient],
  'control-link': ['Noise and yamux framing, the handshake, calls', async () => (await links()).fuzzControlLink],
  'data-link': ['forwarded I/O, claims, handovers and responses', async () => (await links()).fuzzDataLink],
  'raft-frame': ['Raft messages and snapshot chunks', async () => (await metadata()).fuzzRaftFrame],
  'map-page': ['leaves and inner pages of versions 1 to 3', async () => (await maps()).fuzzPage],
  'map-header': ['volume headers of versions 1 to 3', async () => (await maps()).fuzzHeader],
  journal: ['chains of segments, with all kinds of map records', async () => (await maps()).fuzzJournal],
  'write-log': ['the slots of a write log, plain and encrypted', async () => (await writeLog()).fuzzSlot],
  'object-index': ['its pages, cells and journal records', async () => (await metadata()).fuzzObjectIndex],
  'object-record': ['versions with their moves, and ended shares', async () => (await metadata()).fuzzObjectRecord],
  'registry-entry': ['registry states with entries of all kinds', async () => (await registry()).fuzzEntries],
  'registry-command': ['all registry commands, applied to a state', async () => (await registry()).fuzzCommand],
  'registry-backup': ['registry backups and their entries', async () => (await metadata()).fuzzRegistryBackup],
  superblock: ['superblocks of versions 1 to 3', async () => (await store()).fuzzSuperblock],
  'key-slots': ['the key slots and keys of an encrypted store', async () => (await store()).fuzzKeySlots],
  sealed: ['its pages, journal records and registry backups', async () => (await store()).fuzzSealed],
  sectors: ['its block cipher, native against portable', async () => (await store()).fuzzSectors],
  'class-list': ["the list of a store's classes", async () => (await store()).fuzzClassList],
  'sealed-backup': ['the `cluster backup` file of an encrypted cluster', async () => (await store()).fuzzSealedBackup],
  'object-lengths': ['the recorded lengths of block objects', async () => (await nodeFiles()).fuzzLengths],
  'client-table': ["the table of a node's NBD clients", async () => (await nodeFiles()).fuzzClientTable],
  'store-mark': ["a node's mark of its status record", async () => (await nodeFiles()).fuzzStoreMark],
  'sealed-log': ['the sealed records of a Raft log', async () => (await nodeFiles()).fuzzSealedLog],
  'cache-index': ['the index files of the disk cache', async () => (await diskCache()).fuzzCacheIndex],
  manifest: ['backup manifests and chunk files', async () => (await backups()).fuzzManifest],
  'backup-index': ['manifests of version 2 with their index nodes', async () => (await backupIndex()).fuzzIndex],
  salvage: ['chunk tables that fail their checksum', async () => (await backups()).fuzzSalvage],
  catalog: ['the catalogs of site backups', async () => (await backups()).fuzzCatalog],
  'object-rows': ['the object records of site backups', async () => (await backups()).fuzzObjectRows],
  envelope: ['encrypted backup files', async () => (await backups()).fuzzEnvelope],
  's3-signature': ['Authorization headers of signature version 4', async () => (await s3()).fuzzSignature],
  's3-chunks': ['aws-chunked bodies, signed and unsigned', async () => (await s3()).fuzzChunks],
  policy: ['bucket policies and their evaluation', async () => (await s3()).fuzzPolicy],
  'form-policy': ['the policies of POST forms', async () => (await s3()).fuzzFormPolicy],
  xml: ['lifecycle, CORS, encryption, tagging and part lists', async () => (await s3()).fuzzXml],
  'tenant-request': ['keys, links, trash, moves, search and tickets', async () => (await tenants()).fuzzRequest],
  token: ['tokens, download tickets and stored links', async () => (await tenants()).fuzzToken],
  'sign-on': ['OpenID Connect metadata, callbacks and ID tokens', async () => (await signOn()).fuzzSignOn],
  keystone: ["Keystone's responses to the validation of a token", async () => (await keystone()).fuzzKeystone],
  'zip-names': ['object names as paths in a ZIP download', async () => (await tenants()).fuzzArchiveNames],
  hashmap: ['the JSON of hashmaps, compared with JSON.parse', async () => (await tenants()).fuzzHashmap],
  'stated-size': ['partition tables and superblocks of raw disks', async () => (await images()).fuzzStatedSize],
  ovf: ['the descriptor, manifest and members of an OVA', async () => (await images()).fuzzOvf],
  'qcow2-snapshots': ['the snapshot table of a qcow2 image', async () => (await images()).fuzzQcow2Snapshots],
  references: ['backing files, data files and VMDK extents', async () => (await images()).fuzzReferences],
  'image-header': ['the disk size that the files page reads', async () => (await images()).fuzzImageHeader],
  rbd: ["RBD image names, rbd's output and export records", async () => (await rbd()).fuzzRbd],
  cron: ['the expressions of schedules', async () => (await settings()).fuzzCron],
  credentials: ['AWS credentials files', async () => (await settings()).fuzzCredentials],
  'node-toml': ['the configuration file of a node', async () => (await settings()).fuzzNodeFile],
  csi: ['the parameters of storage classes, and volume ids', async () => (await platforms()).fuzzCsi],
  ini: ['the configuration files of OpenStack', async () => (await platforms()).fuzzIni],
  proxmox: ["Proxmox's storages and guests, and the LVM filter", async () => (await platforms()).fuzzProxmox],
  'device-record': ['the records of mapped volumes', async () => (await platforms()).fuzzDeviceRecord],
};

export async function loadTarget(name: string): Promise<FuzzTarget> {
  const target = await (TARGETS[name]?.[1]() ?? (await import('./targets/planted.ts')).PLANTED[name]);
  if (target === undefined) throw new Error(`there is no fuzz target '${name}'`);
  return target;
}
