import SimulatedCampaigns
import Testing

/// The fixed sequences of faults.
struct ScheduleTests {
    /// `matriarch-simulate schedules` runs the other placings, and the thirty days.
    @Test(arguments: FaultSchedule.all.indices.filter { FaultSchedule.all[$0].name != FaultSchedule.thirtyDays.name })
    func `the first placing of a schedule breaks no promise`(index: Int) {
        let schedule = FaultSchedule.all[index]
        let (violations, story, _, _) = schedule.run(0)
        #expect(
            violations.isEmpty,
            "matriarch-simulate schedules --only '\(schedule.name)' --placing 0: \(violations)\n\(story)")
    }
}
