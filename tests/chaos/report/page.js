/** Runs in the report: draws the data with uPlot, with the faults as bands behind the lines. */
(() => {
  const data = JSON.parse(document.getElementById('data').textContent);
  const HEIGHT = 300;
  const charts = [];

  const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const clock = (seconds) =>
    `${Math.floor(seconds / 60)}:${String(Math.floor(seconds % 60)).padStart(2, '0')}`;
  const duration = (ms) => (ms >= 1000 ? `${+(ms / 1000).toFixed(1)} s` : `${+ms.toFixed(1)} ms`);

  const powersOfTen = (_, ticks) =>
    ticks.map((tick) => (Number.isInteger(Math.round(Math.log10(tick) * 1e6) / 1e6) ? tick : null));

  /** A uPlot plugin that draws the fault bands and labels the one under the cursor. */
  function bands() {
    let label;
    return {
      hooks: {
        init: (plot) => {
          label = document.createElement('div');
          label.className = 'band-name';
          label.hidden = true;
          plot.over.append(label);
        },
        drawClear: (plot) => {
          const { ctx, bbox } = plot;
          ctx.save();
          for (const { from, to, hasViolations } of data.bands) {
            const left = plot.valToPos(from, 'x', true);
            const right = plot.valToPos(to, 'x', true);
            const [start, end] = [
              Math.max(left, bbox.left),
              Math.min(right, bbox.left + bbox.width),
            ];
            if (end <= start) continue;
            ctx.fillStyle = colour(hasViolations ? '--band-wrong' : '--band');
            ctx.fillRect(start, bbox.top, Math.max(end - start, 2), bbox.height);
          }
          ctx.restore();
        },
        setCursor: (plot) => {
          const { left } = plot.cursor;
          const at = left >= 0 ? plot.posToVal(left, 'x') : undefined;
          const band = data.bands.find(({ from, to }) => at >= from && at <= to);
          label.hidden = band === undefined;
          if (band === undefined) return;
          label.textContent = `${band.fault} · ${band.victims}`;
          const width = plot.over.clientWidth;
          label.style.left = left > width / 2 ? '' : `${left + 8}px`;
          label.style.right = left > width / 2 ? `${width - left + 8}px` : '';
        },
      },
    };
  }

  function axis(more) {
    return {
      stroke: colour('--faint'),
      grid: { stroke: colour('--line'), width: 1 },
      ticks: { stroke: colour('--line'), width: 1 },
      ...more,
    };
  }

  function draw(id, options, columns) {
    const container = document.getElementById(id);
    const chart = new uPlot(
      {
        width: container.clientWidth,
        height: HEIGHT,
        cursor: { sync: { key: 'time' }, y: false },
        ...options,
        plugins: [bands()],
      },
      columns,
      container,
    );
    charts.push({ chart, container });
  }

  const time = { label: 'time', value: (_, seconds) => (seconds === null ? '' : clock(seconds)) };
  const line = (label, name, more) => ({
    label,
    stroke: colour(name),
    width: 1.6,
    points: { show: data.seconds.length < 3 },
    ...more,
  });
  const timeAxis = () =>
    axis({
      values: (_, ticks) => ticks.map(clock),
      space: 70,
      incrs: [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600, 7200, 36_000],
    });

  function drawRate(id, label, name, counts) {
    draw(
      id,
      {
        height: 200,
        scales: {
          x: { time: false },
          y: { range: (_, __, most) => [0, Math.max(most, 1) * 1.1] },
        },
        axes: [timeAxis(), axis({ size: 70, label: 'per second' })],
        series: [
          time,
          line(label, name, { value: (_, count) => (count === null ? '–' : `${count}/s`) }),
        ],
      },
      [data.seconds, counts],
    );
  }

  function drawAll() {
    for (const { chart } of charts.splice(0)) chart.destroy();
    drawRate('writes', 'writes', '--blue', data.writes);
    drawRate('starts', 'task starts', '--orange', data.starts);
    draw(
      'latency',
      {
        scales: { x: { time: false }, y: { distr: 3 } },
        axes: [
          timeAxis(),
          axis({
            size: 70,
            label: 'latency',
            filter: powersOfTen,
            grid: { stroke: colour('--line'), width: 1, filter: powersOfTen },
            ticks: { show: false },
            values: (_, ticks) => ticks.map((ms) => (ms === null ? null : duration(ms))),
          }),
        ],
        series: [
          time,
          line('median', '--blue', { value: (_, ms) => (ms === null ? '–' : duration(ms)) }),
          line('slowest', '--orange', { value: (_, ms) => (ms === null ? '–' : duration(ms)) }),
        ],
      },
      [data.seconds, data.medianMs, data.slowestMs],
    );
  }

  drawAll();
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', drawAll);
  addEventListener('resize', () => {
    for (const { chart, container } of charts)
      chart.setSize({ width: container.clientWidth, height: chart.height });
  });
})();
