/** The owner of all read-only handles to immutable objects. */
import { constants } from 'node:fs';
import { type ArchipelagoError, assert, type Generation } from '../../../base/index.ts';
import { storeClosed } from '../../errors.ts';
import type { ObjectName } from '../../store.ts';
import type { FileStoreParts } from '../parts.ts';
import type { ObjectFile } from './object-file.ts';
import type { ObjectOwner } from './object-owner.ts';
import { ObjectTable } from './object-table.ts';
import type { RecordedLengths } from './recorded-lengths.ts';

export class ImmutableObjects implements ObjectOwner {
  readonly parts: FileStoreParts;
  readonly openFlags = constants.O_RDONLY;
  readonly logDirectory = null;
  readonly lengths: RecordedLengths | undefined;
  failure: ArchipelagoError | null = null;
  readonly syncFailure = null;
  readonly keepsUnsyncedOpen = true;
  private readonly table: ObjectTable;
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;

  constructor(parts: FileStoreParts, lengths?: RecordedLengths) {
    this.lengths = lengths;
    this.parts = parts;
    this.table = new ObjectTable(this);
  }

  handle(generation: Generation, index: number): ObjectFile {
    return this.table.handle(generation, index);
  }

  /** Closes the descriptor of a removed object, which would otherwise keep its space allocated. */
  forget(name: ObjectName): void {
    this.table.find(name.generation, name.index)?.detach();
  }

  forgetAll(): void {
    this.table.detachAll();
  }

  async close(): Promise<void> {
    this.failure ??= storeClosed(`the store in ${this.parts.directory}`);
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    await this.table.close();
  }

  async superseded(): Promise<null> {
    return null;
  }

  supersededNow(): null {
    return null;
  }

  async logSettled(): Promise<void> {
    assert(false, 'an immutable object is never fenced');
  }

  hasAdopted(): boolean {
    return false;
  }

  fenced(): void {
    assert(false, 'an immutable object is never fenced');
  }

  created(): void {
    assert(false, 'a reader never creates an object');
  }

  changed(): void {
    assert(false, 'an immutable object is never modified');
  }

  synced(): void {
    assert(false, 'an immutable object is never synced');
  }

  closingUnsynced(): void {
    assert(false, 'an immutable object is never modified');
  }

  syncFailed(): void {
    assert(false, 'an immutable object is never synced');
  }

  removed(): void {
    assert(false, 'a reader never removes an object');
  }

  unused(file: ObjectFile): void {
    this.table.delete(file);
  }

  operationStarted(): void {
    this.inFlight++;
  }

  operationEnded(): void {
    this.inFlight--;
    if (this.inFlight === 0) this.whenIdle?.();
  }
}
