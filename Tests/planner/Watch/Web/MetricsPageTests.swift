import Testing

@testable import PlannerWatch

@Suite struct MetricsPageTests {
    @Test func eachMetricIsDescribedOnce() {
        let help = "# HELP poise_a Words with {braces}.\n# TYPE poise_a gauge\n"
        let page = MetricsPage.merge(
            [
                ("monitor", help + "poise_a 1\n"), ("gossip", help + "poise_a{kind=\"x y\"} 2\n"), ("planner", nil),
            ], common: "# HELP poise_b B.\n# TYPE poise_b gauge\npoise_b{app=\"web\"} 3\n")
        #expect(
            page == help + """
                poise_a{service="monitor"} 1
                poise_a{service="gossip",kind="x y"} 2
                # HELP poise_b B.
                # TYPE poise_b gauge
                poise_b{app="web"} 3
                # HELP poise_up Whether the service answers.
                # TYPE poise_up gauge
                poise_up{service="monitor"} 1
                poise_up{service="gossip"} 1
                poise_up{service="planner"} 0

                """)
    }
}
