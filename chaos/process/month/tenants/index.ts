/** Three tenants that sync a folder each day. Each shares its images with one of the other two. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../../../src/base/index.ts';
import type { Cluster } from '../../cluster.ts';
import { gatewayOrigins } from '../../file-service.ts';
import { Folder, SHARED } from './folder.ts';
import { SelfService } from './self-service.ts';
import { authenticate, createUser, runAs, type TenantContext, type User } from './user.ts';

const ACCOUNTS = ['alpha', 'beta', 'gamma'];

interface Tenant {
  readonly owner: User;
  readonly folder: Folder;
  reader: User;
  outsider: User;
  readonly selfService: SelfService;
}

interface Image {
  readonly account: string;
  /** /ACCOUNT/CONTAINER/NAME */
  readonly file: string;
  readonly stamp: number;
}

const containerOf = ({ owner }: Pick<Tenant, 'owner'>) => `${owner.account}-files`;
const pathOf = (tenant: Tenant, name = '') => `/${tenant.owner.account}/${containerOf(tenant)}/${name}`;
const isShared = (name: string) => name.startsWith(`${SHARED}/`);

export class Tenants {
  private readonly month: TenantContext;
  private readonly tenants: readonly Tenant[];
  private readonly published = new Map<Tenant, Image[]>();

  private constructor(month: TenantContext, tenants: readonly Tenant[]) {
    this.month = month;
    this.tenants = tenants;
  }

  static async create(month: TenantContext, prng: Prng): Promise<Tenants> {
    const users = await Promise.all(ACCOUNTS.map((account) => createUser(month.cluster, account)));
    const members: Tenant[] = [];
    for (const [place, owner] of users.entries())
      members.push({
        owner,
        folder: new Folder(join(month.directory, 'tenants', owner.account), prng.fork(), () => month.count('stamps')),
        reader: users.at(place - 1)!,
        outsider: users.at(place - 2)!,
        selfService: await SelfService.start(month, owner, containerOf({ owner })),
      });
    const tenants = new Tenants(month, members);
    for (const tenant of members) {
      await tenants.upload(tenant);
      await tenants.share(tenant);
    }
    return tenants;
  }

  get liveBytes(): number {
    return this.tenants
      .flatMap(({ folder }) => [...folder.files.values()])
      .reduce((sum, { length }) => sum + length, 0);
  }

  /** Returns the images that outlast the current or next `work`. */
  images(): Image[] {
    return [...this.published.values()].flat();
  }

  /** All tenants upload their changes. One also rotates its key, and moves its share to a reader that downloads it. */
  async work(): Promise<void> {
    const { tenants, month } = this;
    const tenant = tenants[month.day % tenants.length]!;
    await tenant.selfService.rotateKey();
    for (const each of tenants) {
      const removed = each.folder.change();
      await each.selfService.recycle(removed);
      await this.upload(each);
    }
    await this.share(tenant, '--revoke');
    [tenant.reader, tenant.outsider] = [tenant.outsider, tenant.reader];
    await this.share(tenant);
    await this.download(tenant);
  }

  /** Compares all names, bytes and permissions with the model. `cluster` must have no fault. */
  async verify(cluster: Cluster): Promise<void> {
    const origins = gatewayOrigins(cluster);
    await Promise.all(
      this.tenants.map((tenant, place) => this.verifyAt(origins[(this.month.day + place) % origins.length]!, tenant)),
    );
  }

  async restoreTrash(cluster: Cluster): Promise<void> {
    for (const { selfService } of this.tenants) await selfService.restoreTrash(gatewayOrigins(cluster)[0]!);
  }

  private async upload(tenant: Tenant): Promise<void> {
    const { owner, folder } = tenant;
    await runAs(tenant.selfService.laptop, this.month, 'sync', folder.path, `object:${pathOf(tenant)}`, '--delete');
    this.month.count('syncs');
    const { account } = owner;
    const images = folder.images.slice(1).map(({ name, stamp }) => ({ account, file: pathOf(tenant, name), stamp }));
    this.published.set(tenant, images);
  }

  private share(tenant: Tenant, ...flags: string[]): Promise<void> {
    const { owner, reader } = tenant;
    return runAs(owner, this.month, 'share', `object:${pathOf(tenant, SHARED)}`, '--read', reader.account, ...flags);
  }

  private async download(tenant: Tenant): Promise<void> {
    const { reader, folder } = tenant;
    const copy = `${folder.path}.copy`;
    // A day can replace all shared files.
    await runAs(reader, this.month, 'sync', `object:${pathOf(tenant, SHARED)}/`, copy, '--delete', '--yes');
    this.month.count('syncs');
    const files = new Map(readdirSync(copy).map((name) => [`${SHARED}/${name}`, readFileSync(join(copy, name))]));
    this.compareNames(copy, [...files.keys()], [...folder.files.keys()].filter(isShared));
    for (const { name } of folder.images)
      if (!files.get(name)?.equals(folder.files.get(name)!))
        this.month.violation('tenants', `the download of ${pathOf(tenant, name)} has the wrong content`);
  }

  private async verifyAt(origin: string, tenant: Tenant): Promise<void> {
    const { owner, reader, outsider, folder } = tenant;
    for (const user of [owner, reader, outsider]) {
      const get = await authenticate(user, origin);
      const visible = [...folder.files.keys()].filter((name) => user === owner || (user === reader && isShared(name)));
      const listing = await get(owner.account, containerOf(tenant));
      const listed = listing.status === 403 ? [] : String(listing.body).trimEnd().split('\n');
      this.compareNames(`the listing of ${pathOf(tenant)} for ${user.account}`, listed, visible);
      for (const [name, bytes] of folder.files) {
        // The owner uses S3, so that both kinds of keys are checked.
        const { status, body } = await get(owner.account, `${containerOf(tenant)}/${name}`, user === owner);
        this.month.count('objectChecks');
        if (visible.includes(name) ? body.equals(bytes) : status === 403) continue;
        this.month.violation(
          'tenants',
          `${user.account} gets a wrong response (${status}) for ${pathOf(tenant, name)}`,
        );
      }
    }
    await tenant.selfService.verify(origin);
  }

  private compareNames(place: string, actual: string[], expected: string[]): void {
    const [found, wanted] = [actual, expected].map((names) => names.toSorted().join(' '));
    if (found !== wanted) this.month.violation('tenants', `${place} has [${found}] instead of [${wanted}]`);
  }
}
