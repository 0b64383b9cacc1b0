/** What a primary records when a standby has taken over the volumes of one of its schedules. */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { checkTime } from '../names.ts';
import { knownPromotion, promotionNotice, type Schedule, scheduleRecord } from './records.ts';
import { keepAcceptedPromotions, scheduleOf } from './schedules.ts';

/** The oldest are dropped. Below level 7, the schedule pauses again if the target still has one of them. */
const MAX_PROMOTIONS = 64;

export const promotionCommands = {
  /** Pauses the schedule, unless the promotion was accepted before. */
  noticePromotion: command(
    { scheduleId: z.string(), promotion: promotionNotice },
    scheduleRecord,
    (state, { scheduleId, promotion }) => {
      const schedule = scheduleOf(state, scheduleId);
      checkTime(promotion.noticedAt);
      const { promotions = [] } = schedule;
      const known = promotions.find(({ id }) => id === promotion.id);
      if (known?.isAccepted || (known && schedule.paused)) return schedule;
      if (state.promotions.get(promotion.id)?.isAccepted) return schedule;
      const all = known ? promotions : [...promotions, { ...promotion, isAccepted: false }].slice(-MAX_PROMOTIONS);
      return state.putSchedule({ ...schedule, paused: true, promotions: all });
    },
    PAST_FEATURES.standby,
  ),

  /** Names the promotions, so that an entry that commits late never accepts a later one. */
  acceptPromotions: command(
    { scheduleId: z.string(), ids: z.array(z.string()) },
    scheduleRecord,
    (state, { scheduleId, ids }) => {
      const schedule = scheduleOf(state, scheduleId);
      const promotions = schedule.promotions?.map((each) =>
        ids.includes(each.id) ? { ...each, isAccepted: true } : each,
      );
      if (promotions === undefined) return schedule;
      return keepAcceptedPromotions(state, state.putSchedule({ ...schedule, promotions }));
    },
    PAST_FEATURES.standby,
  ),

  /** Needs no schedule, which an operator may have removed before the failback. */
  rememberPromotions: command(
    { promotions: z.array(knownPromotion) },
    z.null(),
    (state, { promotions }) => {
      for (const promotion of promotions) state.putPromotion(promotion);
      return null;
    },
    PAST_FEATURES.knownPromotions,
  ),
};

export const openPromotionsOf = ({ promotions = [] }: Schedule) => promotions.filter(({ isAccepted }) => !isAccepted);
