/** The index owner's side of the calls about bucket claims and configurations. */
import type { Clock } from '../../../base/index.ts';
import type { Table } from '../../../mapper/index.ts';
import type { BucketCalls, ConfigurationName } from '../../buckets/calls.ts';
import { claimantOf } from '../../buckets/records.ts';
import type { Attempt, Request } from '../../calls.ts';
import { accountOf, containerOf } from '../../codec.ts';
import {
  accountKey,
  audienceKey,
  bucketKey,
  configurationKey,
  containerKey,
  parseAudienceKey,
  sharersOf,
} from '../../core/keys.ts';
import { audiencesOf, EVERY_USER, type Reader } from '../../sharing/grants.ts';
import { type ContainerName, IN_GROUP } from '../../sharing/records.ts';
import { noteRevocation } from '../revocations.ts';
import { entryPages } from '../scans.ts';
import type { Steps } from '../step.ts';
import { changeConfiguration, readConfiguration } from './bucket-steps.ts';

/** Bounds the work of one request. A user who receives shares in more containers must name the owner of a bucket. */
const MAX_RECEIVED_BUCKETS = 10_000;

export class BucketIndex {
  private readonly table: Table;
  private readonly steps: Steps;
  private readonly clock: Clock;

  constructor(table: Table, steps: Steps, clock: Clock) {
    this.table = table;
    this.steps = steps;
    this.clock = clock;
  }

  async find({ bucket, account, reader, expectedOwner }: Request<'findBucket'>): ReturnType<BucketCalls['findBucket']> {
    if (reader && expectedOwner && (await this.isShared({ account: expectedOwner, container: bucket }, reader, true)))
      return expectedOwner;
    if (account !== null && (await this.table.get(containerKey(account, bucket))) !== null) return account;
    const claimant = claimantOf(await this.table.get(bucketKey(bucket)));
    if (claimant === null || reader === undefined || expectedOwner !== undefined) return claimant;
    return (await this.mayHaveOtherSharer(bucket, claimant, reader)) ? { isAmbiguous: true } : claimant;
  }

  /** A share with all users does not count: with one, any tenant could make every name ambiguous for every user. */
  private async mayHaveOtherSharer(container: string, claimant: string, reader: Reader): Promise<boolean> {
    let count = 0;
    for (const audience of audiencesOf(reader, {}).filter((each) => each !== EVERY_USER))
      for await (const page of entryPages(this.table, sharersOf(audience))) {
        count += page.length;
        if (count > MAX_RECEIVED_BUCKETS) return true;
        for (const found of page.map(({ key }) => parseAudienceKey(key))) {
          if (found.account === claimant) continue;
          if (found.container === container) return true;
          if (found.container === IN_GROUP && (await this.isShared({ ...found, container }, reader, false)))
            return true;
        }
      }
    return false;
  }

  private async isShared(place: ContainerName, reader: Reader, countsEveryUser: boolean): Promise<boolean> {
    const { table } = this;
    if (!containerOf(await table.get(containerKey(place.account, place.container)))?.hasShares) return false;
    const audiences = audiencesOf(reader, accountOf(await table.get(accountKey(place.account)))?.headers ?? {});
    const counted = audiences.filter((audience) => countsEveryUser || audience !== EVERY_USER);
    return (await Promise.all(counted.map((audience) => table.get(audienceKey(audience, place))))).some(Boolean);
  }

  /** A step, because the container's record and the configuration must be read at one moment. */
  configuration(name: Request<'configuration'>) {
    return this.steps.run(null, keysOf(name), (step) => readConfiguration(step, name));
  }

  changeConfiguration(request: Request<'changeConfiguration'>, attempt: Attempt | null) {
    const keys = [...keysOf(request), bucketKey(request.container)];
    return this.steps.run(attempt, keys, (step) => {
      const readPolicy = () =>
        containerOf(step.get(containerKey(request.account, request.container)))?.configurations?.policy;
      const before = readPolicy();
      const refusal = changeConfiguration(step, request);
      // Any other policy may lack an Allow, or add a Deny.
      if (readPolicy() !== before && !request.isCopied) noteRevocation(step, this.clock, request, 'policy');
      return refusal;
    });
  }
}

const keysOf = (name: ConfigurationName) => [
  containerKey(name.account, name.container),
  configurationKey(name.kind, name),
];
