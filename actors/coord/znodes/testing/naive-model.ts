/**
 * Reference model of the tree and its sessions for the property test, written for clarity rather
 * than speed. It can be read as the specification of `apply`.
 */
import type { Operation, OperationResult } from '#protocol/znodes/operations.ts';
import { type Answer, NaiveTree } from './naive-tree.ts';

interface ModelSession {
  incarnation: number;
  number: number;
  password: string;
  clientNumbered: boolean;
  owner: number;
  replies: Map<number, string>;
  tags: Map<number, number>;
}

export class NaiveModel extends NaiveTree {
  sessions = new Map<string, ModelSession>();

  apply(operation: Operation, wallMs: number): Answer {
    this.begin(this.zxid + 1, wallMs);
    return this.answer(operation);
  }

  private answer(operation: Operation): Answer {
    const { body, tag } = operation;
    const session = this.sessions.get(operation.session);
    switch (body.kind) {
      case 'openSession': {
        const password = String(body.password);
        if (session !== undefined) {
          const begun = session.tags.get(tag);
          if (begun === undefined || session.password !== password) return 'BAD_REQUEST';
          return begun === session.incarnation ? `session ${begun}` : 'SESSION_MOVED';
        }
        this.sessions.set(operation.session, {
          incarnation: 1,
          number: 0,
          password,
          clientNumbered: body.clientNumbered,
          owner: body.owner,
          replies: new Map(),
          tags: new Map([[tag, 1]]),
        });
        return 'session 1';
      }
      case 'attachSession': {
        if (session === undefined || session.password !== String(body.password))
          return 'SESSION_EXPIRED';
        const begun = session.tags.get(tag);
        if (begun !== undefined)
          return begun === session.incarnation ? `session ${begun}` : 'SESSION_MOVED';
        session.incarnation += 1;
        session.owner = body.owner;
        session.tags.set(tag, session.incarnation);
        if (!session.clientNumbered) {
          session.number = 0;
          session.replies.clear();
        }
        return `session ${session.incarnation}`;
      }
      case 'closeSession': {
        if (session === undefined) return 'SESSION_EXPIRED';
        if (session.incarnation !== operation.incarnation) return 'SESSION_MOVED';
        this.removeEphemerals(operation.session);
        this.sessions.delete(operation.session);
        return 'closed';
      }
      case 'createSession':
      case 'memberSession':
      case 'part':
        throw new Error(`the model has no operation ${body.kind}`);
      default: {
        if (session === undefined) return 'SESSION_EXPIRED';
        if (session.incarnation !== operation.incarnation) return 'SESSION_MOVED';
        const { number } = operation;
        if (number < 1) return 'BAD_REQUEST';
        if (number <= session.number) return session.replies.get(number) ?? 'REPLY_EXPIRED';
        if (number > session.number + 1) return 'SEQUENCE_GAP';
        const answer = this.write(operation, body);
        session.number = number;
        if (session.clientNumbered) session.replies.set(number, answer);
        return answer;
      }
    }
  }
}

/** Formats a result of the real state machine like the model's. */
export function formatResult(result: OperationResult): Answer {
  switch (result.kind) {
    case 'created':
      return `created ${result.path}`;
    case 'stat':
      return `stat ${result.stat.version}`;
    case 'session':
      return `session ${result.incarnation}`;
    case 'multi':
      return `multi(${result.results.map(formatResult).join(',')})`;
    case 'error': {
      const { failures, error } = result;
      if (failures === undefined) return error.code;
      return `${error.code} at ${failures.findIndex((each) => each !== undefined)} of ${failures.length}`;
    }
    default:
      return result.kind;
  }
}
