/** Storage classes, and the moves of volumes between them. */
import { className, flag, queryFlag, s3ClassName, timestamp } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { moveView, nameOnly } from './volumes/volumes.ts';

const MAX_WAIT_MS = 60_000;
/** A lower rate is most likely a number whose unit is missing. */
export const MIN_MOVE_RATE = 64 << 10;

export type ClassView = Infer<typeof classView>;
const classView = (z: Zod) =>
  z.object({
    name: z.string(),
    pool: z.string().nullable().describe('null unless the store is Ceph'),
    s3Name: z.string().nullable().describe('the storage class by which S3 clients select it'),
    state: z
      .enum(['ready', 'removing', 'incomplete'])
      .describe('other than `ready` after an interrupted command: repeat `class create` or `class rm`'),
    volumes: z.number().describe('without snapshots and the trash'),
    usedBytes: z.number().nullable().describe("the pool's data, of all clusters that share it; null if unknown"),
    availableBytes: z.number().nullable().describe('null if unknown'),
  });

const classOnly = (z: Zod) => z.strictObject({ name: className(z) });

export type VolumeMoveView = Infer<typeof volumeMoveView>;
const volumeMoveView = (z: Zod) =>
  moveView(z).extend({
    name: z.string(),
    volumeId: z.string(),
    class: z.string(),
    finishedAt: timestamp(z).nullable(),
  });

export const classOperations = {
  listClasses: {
    route: 'GET /v1/classes',
    summary: 'List the storage classes with their space; since 0.8.0',
    role: 'reader',
    response: (z) => z.array(classView(z)),
  },
  createClass: {
    route: 'POST /v1/classes',
    summary: "Add a class on a Ceph pool, after a check of the pool and of each member's key; since 0.8.0",
    status: 201,
    body: (z) =>
      classOnly(z).extend({
        pool: z
          .string()
          .min(1)
          .max(255)
          .regex(/^\P{Cc}*$/u, 'must have no control characters'),
        s3Name: s3ClassName(z).optional().describe('a repetition without it keeps the present one'),
      }),
    response: (z) =>
      classView(z).extend({
        created: z.boolean().describe('false if the class existed with this pool'),
        warnings: z.array(z.string()),
      }),
  },
  removeClass: {
    route: 'DELETE /v1/classes/:name',
    summary: 'Remove a class that is unused and empty; only then may its pool be deleted; since 0.8.0',
    params: classOnly,
    query: (z) => z.strictObject({ acceptLoss: queryFlag(z, 'remove it although its pool is gone') }),
    response: (z) => z.object({ name: z.string(), pool: z.string() }),
  },
  moveVolume: {
    route: 'POST /v1/volumes/:name/move',
    summary: 'Start to move a volume and its snapshots to a class, while I/O continues; since 0.8.0',
    role: 'operator',
    params: nameOnly,
    body: (z) =>
      z.strictObject({
        class: className(z),
        inherited: flag(z, 'also move the data that the volume shares with its origin'),
        bytesPerSecond: z
          .int()
          .refine((rate) => rate === 0 || rate >= MIN_MOVE_RATE, 'must be 0, or at least 64K bytes per second')
          .default(0)
          .describe('0 is no limit'),
      }),
    response: volumeMoveView,
  },
  moveStatus: {
    route: 'GET /v1/volumes/:name/move',
    summary: 'Show the running or last move of a volume; since 0.8.0',
    role: 'reader',
    params: nameOnly,
    query: (z) =>
      z.strictObject({
        waitMs: z.coerce.number().int().min(0).max(MAX_WAIT_MS).default(0).describe('wait this long for its end'),
      }),
    response: volumeMoveView,
  },
  cancelMove: {
    route: 'DELETE /v1/volumes/:name/move',
    summary: 'Stop a move; the volume keeps its new class, and its data stays where it is; since 0.8.0',
    role: 'operator',
    params: nameOnly,
    response: volumeMoveView,
  },
} as const satisfies Operations;
