/** Draws the inputs of the cases. Each seed gives other names, sizes and graphs. */
import { SeededRandom } from '#simulation/core/random.ts';

const WORDS = ['align', 'convert', 'filter', 'index', 'merge', 'plot', 'score', 'train', 'upload'];
const STAGES = 10;

/** The indices of the tasks for which a job's task waits. */
type Graph = (index: number) => number[];

export const range = (count: number): number[] => [...Array(count).keys()];

export class Inputs {
  /** Different names, one for each item of the case. */
  readonly names: readonly string[];
  private readonly random: SeededRandom;

  constructor(seed: string, count: number) {
    this.random = new SeededRandom(seed);
    this.names = range(count).map((index) => `${this.random.pick(WORDS)}-${index}`);
  }

  readonly chain: Graph = (index) => (index === 0 ? [] : [index - 1]);

  /** One to three of the earlier tasks. */
  readonly sparse: Graph = (index) => [
    ...new Set(range(index && this.random.integer(1, 3)).map(() => this.random.below(index))),
  ];

  /** All tasks of the previous stage. */
  readonly stages: Graph = (index) => {
    const width = this.names.length / STAGES;
    const start = (Math.floor(index / width) - 1) * width;
    return start < 0 ? [] : range(width).map((offset) => start + offset);
  };

  drawText(bytesMax = 500): string {
    return Buffer.from(this.random.bytes(this.random.integer(1, bytesMax / 2))).toString('hex');
  }

  drawCron(): string {
    return `${this.random.below(60)} ${this.random.below(24)} 29 2 *`;
  }

  drawTask(name: string) {
    const { random } = this;
    return {
      name,
      command: `echo ${this.drawText(40)}`,
      env: { SAMPLE: this.drawText(100) },
      labels: { group: random.pick(WORDS) },
      resources: { cpus: random.pick([0.1, 0.25, 0.5]), mem: random.pick([32, 64, 128]) },
      timeoutSeconds: 600 * random.integer(1, 6),
    };
  }

  drawJob(graph: Graph = () => [], fields: object = {}) {
    const tasks = this.names.map((name, index) => ({
      ...this.drawTask(name),
      dependsOn: graph(index).map((other) => this.names[other]),
      ...fields,
    }));
    return { tasks };
  }

  drawService(count: number) {
    return {
      count,
      command: 'echo ready; exec sleep 86400',
      env: { SAMPLE: this.drawText(100) },
      resources: { cpus: 0.01, mem: 8 },
      update: { minReadySeconds: 0, maxSurge: 20 },
    };
  }
}
