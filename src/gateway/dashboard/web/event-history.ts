/** Reads the node's history of events. */
import { ApiError, api } from './api.ts';

interface PageQuery {
  limit: number;
  before?: string;
  skipRoutine: boolean;
}

/** A node before version 0.5.0 marks no event as routine, and refuses `skipRoutine`. */
export async function listEvents(query: PageQuery, signal?: AbortSignal) {
  try {
    return await api('listEvents', { query }, signal);
  } catch (error) {
    if (!query.skipRoutine || !(error instanceof ApiError) || error.code !== 'invalid-argument') throw error;
    return api('listEvents', { query: { ...query, skipRoutine: false } }, signal);
  }
}
