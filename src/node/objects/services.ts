/** Assembles the components of an object gateway process. */
import { s3HostIdOf } from '../../api/s3-host-id.ts';
import { type Clock, FairTurns, type Log } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { INDEX_PROBE } from '../../cluster/index-methods.ts';
import type { GatewayControlMethods } from '../../cluster/objects-methods.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { VERSION } from '../../daemon/version.ts';
import { SingleSignOn } from '../../gateway/files/oidc/routes.ts';
import { FilesSite } from '../../gateway/files/site.ts';
import { AccessLog } from '../../gateway/object-http/access-log.ts';
import { eitherProtocol } from '../../gateway/object-http/exchange.ts';
import { RequestMonitor } from '../../gateway/object-http/monitor.ts';
import { Readiness } from '../../gateway/object-http/readiness.ts';
import { startObjectServer } from '../../gateway/object-http/server.ts';
import { S3 } from '../../gateway/s3/s3.ts';
import { Swift } from '../../gateway/swift/swift.ts';
import { TicketDownloads } from '../../gateway/swift/tickets/downloads.ts';
import { PageCache } from '../../mapper/index.ts';
import {
  AccountRateLimiter,
  AccountScheduler,
  Authentication,
  type CredentialService,
  type DamageRecord,
  DigestThreads,
  GatewayGenerations,
  type IndexCaller,
  ObjectData,
  objectCalls,
} from '../../objects/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { DiskLayouts } from '../../services/disk-objects/disk-layouts.ts';
import { SnapshotObjects } from '../../services/disk-objects/snapshot-objects.ts';
import { KeystoneTokens } from '../../services/keystone/tokens.ts';

/** The total buffer memory of all uploads. Further uploads wait. */
const UPLOAD_BYTES = 128 << 20;

interface GatewayEnvironment {
  readonly blockStore: NodeStore;
  /** Calls the index owner, with retries. */
  readonly files: IndexCaller;
  /** Calls the control process. */
  readonly send: Caller<GatewayControlMethods>;
  readonly damage: DamageRecord;
  readonly clock: Clock;
  readonly log: Log;
  /** The inherited listener. Without it, the server binds the configured address. */
  readonly fd?: number;
  readonly filesFd?: number;
}

export async function startGateway(
  config: Pick<NodeConfig, 'objects' | 'files' | 'clusterId'>,
  environment: GatewayEnvironment,
) {
  const { blockStore, files, send, damage, clock, log, filesFd, ...listener } = environment;
  const { users, credentialService } = userCalls(send);
  const pageCache = new PageCache();
  const virtual = new SnapshotObjects({ blockStore, pageCache, knownDamage: damage.known, call: send });
  const scheduler = new AccountScheduler(clock);
  const ask = scheduler.schedule(files);
  const index = objectCalls(ask);
  const generations = new GatewayGenerations(files, clock, log);
  const data = new ObjectData({
    blockStore,
    pageCache,
    index,
    threads: new DigestThreads(),
    names: generations,
    damage,
    log,
    clock,
    uploadBytes: UPLOAD_BYTES,
  });
  const releaseGenerations = () => data.retireSharedGeneration().then(() => generations.report());
  const objects = config.objects!;
  const outside = { findUser: credentialService.findLinkedUser, clock, log, env: process.env };
  const keystone = objects.keystone && new KeystoneTokens({ ...outside, settings: objects.keystone, users });
  const authentication = new Authentication(users, clock, keystone);
  const rateLimiter =
    objects.accountRequestsPerSecond === null
      ? undefined
      : new AccountRateLimiter((budget) => send('takeRequests', { budget }), clock);
  data.manifests.limitBytes = objects.documentMemoryBytes;
  const core = { authentication, credentialService, rateLimiter, scheduler, ask, index, data, virtual, clock };
  const disks = new DiskLayouts({ blockStore, core, files });
  const swift = new Swift(core, VERSION);
  const readiness = new Readiness({
    nodeProblem: () => send('readiness', {}),
    lookUp: () => files(INDEX_PROBE.name, INDEX_PROBE.request),
    clock,
  });
  const s3 = new S3(core, { ...objects, hostId: s3HostIdOf(config.clusterId) });
  const handler = eitherProtocol(new TicketDownloads(core), eitherProtocol(s3, eitherProtocol(readiness, swift)));
  const accessLog = objects.accessLog === null ? null : new AccessLog(objects.accessLog, clock, log);
  const monitor = new RequestMonitor(clock, accessLog);
  // The server has only the account that a request claims, which must not use up that account's share.
  const turns = new FairTurns(clock, scheduler.turns);
  const server = await startObjectServer({ ...objects, ...listener, handler, log, monitor, turns });
  const gateway = { ...objects, scheme: objects.tls === null ? 'http' : 'https', port: server.port };
  const settings = config.files?.oidc;
  const signOn = settings && new SingleSignOn({ ...outside, settings, authentication });
  const filesServer =
    config.files &&
    (await startObjectServer({
      ...objects,
      ...config.files,
      ...(filesFd !== undefined && { fd: filesFd }),
      table: 'files',
      handler: new FilesSite({ swift: eitherProtocol(readiness, swift), host: config.files.host, gateway, signOn }),
      log,
      monitor,
      turns,
    }));
  const watched = { signOn, keystone, monitor, readiness };
  return { ...watched, server, filesServer, accessLog, data, rateLimiter, disks, releaseGenerations };
}

function userCalls(send: Caller<GatewayControlMethods>) {
  const users = {
    user: (account: string, name: string) => send('user', { account, name }),
    findAbsent: (names: readonly string[]) => send('findAbsent', { names }),
    hasUsers: (account: string, forTemporaryUrl = false) => send('hasUsers', { account, forTemporaryUrl }),
    tokenSecret: () => send('tokenSecret', {}),
    changesSince: (since: number | null) => send('userChanges', { since }),
  };
  const credentialService: CredentialService = {
    change: (call) => send('changeCredentials', call),
    reset: (reset) => send('resetAccountKeys', reset),
    signOut: (call) => send('signOut', call),
    findLinkedUser: (query) => send('findLinkedUser', query),
    members: (account) => send('members', { account }),
    people: {
      labels: (call) => send('labelPeople', call),
      findAddress: (call) => send('findAddress', call),
      checkGrantees: (query) => send('checkGrantees', query),
      hiddenShares: (call) => send('hiddenShares', call),
    },
  };
  return { users, credentialService };
}
